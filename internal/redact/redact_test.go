package redact

import "testing"

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"https://alice:p@ss/word@host/path":             "https://[hidden]@host/path",
		`Post "http://token@host/v1?key=k&a=b": EOF`:    `Post "http://[hidden]@host/v1?[hidden]": EOF`,
		`M required username="a" password="b \" c";`:    `M required username="a" password=[hidden];`,
		`M required user_alice = 'a b' clientSecret=c`:  `M required user_alice = [hidden] clientSecret=[hidden]`,
		"cluster.secret=abc KAFKA_CLIENT_PASSWORDS=a,b": "cluster.secret=[hidden] KAFKA_CLIENT_PASSWORDS=[hidden]",
		"-----BEGIN EC PRIVATE KEY-----\nabc\n":         "-----BEGIN EC PRIVATE KEY-----[hidden]",
	} {
		if got := Text(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	for _, text := range []string{
		"SSL://host:9093,PLAINTEXT://:9092", "cluster.secret.file=/etc/secret", "1@host:9093", "Did you mean a=b?",
		"RULE:^CN=(.*?),OU=x$/$1/", "client_id=app.*", "User:user_a;User:CN=b", "user_*:partitions<=12",
	} {
		if got := Text(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
