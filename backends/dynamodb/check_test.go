//go:build sdk

package dynamodb

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/lock"
)

// described answers with a table that has no sort key. more adds to its description.
func described(more string) func(*http.Request) (*http.Response, error) {
	return respond(200, `{"Table":{"TableName":"locks","KeySchema":[{"AttributeName":"key","KeyType":"HASH"}],
		"AttributeDefinitions":[{"AttributeName":"key","AttributeType":"S"}]`+more+`}}`)
}

func fakeClient(f *transport) *dynamodb.Client {
	return dynamodb.New(dynamodb.Options{Region: "eu-central-1", HTTPClient: f, Credentials: testCredentials})
}

// DynamoDB Local has no global tables.
func TestGlobalTableIsRefused(t *testing.T) {
	const global = `,"Replicas":[{"RegionName":"us-east-1"}]`
	for name, c := range map[string]struct {
		more   string
		config Config
		want   error
		logged bool
	}{
		"one region":          {},
		"strongly consistent": {more: global + `,"MultiRegionConsistency":"STRONG"`},
		"global":              {more: global, want: lock.ErrUnsafe},
		"unchecked":           {more: global, config: Config{Unchecked: true}, want: lock.ErrUnsafe},
		"accepted":            {more: global, config: Config{AllowUnsafe: true}, logged: true},
	} {
		var log strings.Builder
		f := &transport{respond: described(c.more)}
		c.config.Table, c.config.Logger = "locks", slog.New(slog.NewTextHandler(&log, nil))
		s, err := Open(t.Context(), fakeClient(f), c.config)
		if c.config.Unchecked && f.calls > 0 {
			t.Errorf("%s: Open sent a request", name)
		}
		if err == nil {
			_, err = s.CompareAndSwap(t.Context(), "k", "", nil)
		}
		if !errors.Is(err, c.want) || err != nil && f.calls != 1 || strings.Contains(log.String(), "global table") != c.logged {
			t.Errorf("%s: %v after %d requests, and logged %q", name, err, f.calls, &log)
		}
	}
}

func TestNothingIsWrittenToUnknownTable(t *testing.T) {
	for want, answer := range map[error]func(*http.Request) (*http.Response, error){
		lock.ErrRefused: code(400, codeAccessDenied), lock.ErrUnavailable: code(500, "InternalServerError"),
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &transport{respond: func(r *http.Request) (*http.Response, error) {
				if target := r.Header.Get("X-Amz-Target"); !strings.HasSuffix(target, ".DescribeTable") && !strings.HasSuffix(target, ".GetItem") {
					t.Error("sent", target)
				}
				return answer(r)
			}}
			s, err := Open(t.Context(), fakeClient(f), Config{Table: "locks", Unchecked: true})
			if err != nil {
				t.Fatal(err)
			}
			_, swapErr := s.CompareAndSwap(t.Context(), "k", "", nil)
			_, putErr := s.Put(t.Context(), "k", nil)
			for _, err := range []error{swapErr, putErr, s.Delete(t.Context(), "k", "1"), s.Remove(t.Context(), "k")} {
				expect(t, "a write", err, want)
			}
		})
	}
}

func TestOpenSurvivesThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &transport{}
		f.respond = func(r *http.Request) (*http.Response, error) {
			if f.calls == 1 {
				return code(400, "ThrottlingException")(r)
			}
			return described("")(r)
		}
		if _, err := Open(t.Context(), fakeClient(f), Config{Table: "locks"}); err != nil {
			t.Error(err)
		}
	})
}

func TestClockSkewIsCorrected(t *testing.T) {
	for _, rejection := range []string{"InvalidSignatureException", codeAccessDenied} {
		for _, unchecked := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				skew := 20 * time.Minute
				f := &transport{respond: func(r *http.Request) (*http.Response, error) {
					now, answer := time.Now().Add(skew), described("")
					if signed, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")); err != nil || now.Sub(signed).Abs() > 5*time.Minute {
						answer = code(400, rejection)
					}
					response, err := answer(r)
					response.Header.Set("Date", now.UTC().Format(http.TimeFormat))
					return response, err
				}}
				s, err := Open(t.Context(), fakeClient(f), Config{Table: "locks", Unchecked: unchecked})
				if err != nil {
					t.Fatal(err)
				}
				_, err = s.Get(t.Context(), "k")
				expect(t, "the first read", err, lock.ErrNotFound)
				skew = -skew
				_, err = s.Get(t.Context(), "k")
				expect(t, "the read after the clock was set", err, lock.ErrUnavailable)
				_, err = s.Get(t.Context(), "k")
				expect(t, "its retry", err, lock.ErrNotFound)
			})
		}
	}
}
