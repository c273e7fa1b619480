package dynamodb

import (
	"strings"
	"testing"
)

func TestBatchGetItem(t *testing.T) {
	s := newServer(t, Config{Unsupported: func(err error) { t.Error(err) }})
	send(s, "PutItem", putLock+"}")
	const present, absent = `{"key":{"S":"l"}}`, `{"key":{"S":"m"}}`
	for _, c := range []struct{ tables, want string }{
		{`"locks":{"Keys":[` + absent + `,` + present + `],"ConsistentRead":true}`,
			`{"Responses":{"locks":[{"holder":{"S":"HOLDER"},"key":{"S":"l"}}]},"UnprocessedKeys":{}}`},
		{`"locks":{"Keys":[` + present + `],"ProjectionExpression":"#h","ExpressionAttributeNames":{"#h":"holder"}}`,
			`{"Responses":{"locks":[{"holder":{"S":"HOLDER"}}]},"UnprocessedKeys":{}}`},
		{`"locks":{"Keys":[` + absent + `]}`, `{"Responses":{"locks":[]},"UnprocessedKeys":{}}`},
		{`"locks":{"Keys":[` + present + `,` + present + `]}`, "duplicates"},
		{`"locks":{"Keys":[` + strings.Repeat(present+",", 100) + present + `]}`, "Too many items"},
		{`"locks":{"Keys":[]}`, "ValidationException"},
		{``, "ValidationException"},
		{`"others":{"Keys":[` + present + `]}`, "ResourceNotFoundException"},
	} {
		if got := send(s, "BatchGetItem", `{"RequestItems":{`+c.tables+`}}`); !strings.Contains(got, c.want) {
			t.Errorf("%.100s: got %s, want %s", c.tables, got, c.want)
		}
	}
}
