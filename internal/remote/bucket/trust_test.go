package bucket_test

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

func TestCheckForeignURL(t *testing.T) {
	const own = "https://s3.example.com"
	for _, c := range []struct {
		own, query string
		isAccepted bool
	}{
		{"", "", true},
		{"", "region=eu-west-1&addressing=virtual&sse=AES256", true},
		{"", "region=us-gov-east-1", true},
		{"", "endpoint=https://s3.amazonaws.com", true},
		{"", "endpoint=https://s3-fips.dualstack.us-east-2.amazonaws.com:443/", true},
		{"", "endpoint=https://s3.cn-north-1.amazonaws.com.cn", true},
		{"", "endpoint=https://bucket.vpce-1a2b-3c4d.s3.us-east-1.vpce.amazonaws.com", true},
		{"", "endpoint=" + own, false},
		{"", "endpoint=http://s3.amazonaws.com", false},
		{"", "endpoint=https://s3.amazonaws.com.example.com", false},
		{"", "endpoint=https://ec2-192-0-2-1.compute-1.amazonaws.com", false},
		{"", "endpoint=https://s3.execute-api.us-east-1.amazonaws.com", false},
		{"", "endpoint=" + own + "&endpoint=https://s3.amazonaws.com", false},
		{"", "region=example.com%23", false},
		{"", "region=example.com%3F", false},
		{own, "region=garage", true},
		{own, "endpoint=" + own + ":443/", true},
		{own, "endpoint=" + own + ":9000", false},
		{own, "endpoint=http://s3.example.com", false},
		{own, "addressing=virtual", false},
	} {
		t.Setenv("AWS_ENDPOINT_URL", c.own)
		if err := bucket.CheckForeignURL("s3://backups/prod?" + c.query); (err == nil) != c.isAccepted {
			t.Errorf("%s with AWS_ENDPOINT_URL=%s: got %v, want it accepted: %v", c.query, c.own, err, c.isAccepted)
		}
	}
	must(t, bucket.CheckForeignURL("file:///backups"))
}
