package redact

import "testing"

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"https://alice:p@ss/word@host/path":             "https://[hidden]@host/path",
		"s3://backups/prod?region=a&X-Amz-Signature=b":  "s3://backups/prod?[hidden]",
		`Post "http://token@host/v1?key=k&a=b": EOF`:    `Post "http://[hidden]@host/v1?[hidden]": EOF`,
		`M required username="a" password="b \" c";`:    `M required username="a" password=[hidden];`,
		`M required user_alice = 'a b' clientSecret=c`:  `M required user_alice = [hidden] clientSecret=[hidden]`,
		"cluster.secret=abc KAFKA_CLIENT_PASSWORDS=a,b": "cluster.secret=[hidden] KAFKA_CLIENT_PASSWORDS=[hidden]",
		"-----BEGIN EC PRIVATE KEY-----\nabc\n":         "-----BEGIN EC PRIVATE KEY-----[hidden]",

		`{"client_secret":"x","id":"a","token" : "b \" c"}`:            `{"client_secret":[hidden],"id":"a","token" : [hidden]}`,
		`{'password': 'a b', "apiKey": 1234, "passwords": ["a", "b"]}`: `{'password': [hidden], "apiKey": [hidden], "passwords": [hidden]}`,
		`value "{\"password\":\"a b\",\"id\":1}" is invalid`:           `value "{\"password\":[hidden],\"id\":1}" is invalid`,
		"password: x": "password: [hidden]",
		"db:\n  - ssl.key.password: a,b\r\n  user: c":  "db:\n  - ssl.key.password: [hidden]\r\n  user: c",
		"{password: x, token: y; X-Api-Key: z}":        "{password: [hidden], token: [hidden]; X-Api-Key: [hidden]}",
		`login with password: "a b" failed`:            `login with password: [hidden] failed`,
		"audience=a,client_assertion=x.y.z":            "audience=a,client_assertion=[hidden]",
		"private_key=x":                                "private_key=[hidden]",
		"Authorization=Bearer x":                       "Authorization=[hidden]",
		"authorization=Basic%20eA==":                   "authorization=[hidden]",
		"sent Proxy-Authorization: Basic eA== to host": "sent Proxy-Authorization: [hidden] to host",
		`{"Authorization":"Bearer x"}`:                 `{"Authorization":[hidden]}`,
	} {
		if got := Text(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	for _, text := range []string{
		"SSL://host:9093,PLAINTEXT://:9092", "cluster.secret.file=/etc/secret", "1@host:9093", "Did you mean a=b?",
		"see `jocko backup list 's3://backups/prod?endpoint=http://minio:9000&region=eu-west-1'`",
		"s3://backups/prod?addressing=path&checksum=md5&sse=aws:kms&sse-kms-key-id=arn:aws:kms:eu-west-1:123456789012:alias/backups",
		"RULE:^CN=(.*?),OU=x$/$1/", "client_id=app.*", "User:user_a;User:CN=b", "user_*:partitions<=12",
		"TOKEN://secret:9092", "token:9092,top-secret:9093", "TOKEN:SASL_SSL,SCRAM:SASL_SSL,SECRET:SSL", "User:token;User:b",
		"RULE:^CN=(.*)-token:(.*)$/$1/L,DEFAULT", "${file:/etc/secret:password}", "password: must not be empty",
		"client_assertion_type=jwt-bearer", "sasl.oauthbearer.assertion.file=/etc/jwt",
		"cannot read the password: EOF", "read /etc/secret: EOF", `Post "http://host/token": EOF`,
		"invalid token: expired, retrying", "authorization: basic checks failed", `{"token_type":"Bearer"}`,
	} {
		if got := Text(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
