package backend

import (
	"os"
	"strings"
	"testing"
)

func lookUp(environ []string, name string) (value string) {
	for _, variable := range environ {
		if rest, ok := strings.CutPrefix(variable, name+"="); ok {
			value = rest
		}
	}
	return value
}

func TestOnlyClientsOfUsersServerInheritItsVariables(t *testing.T) {
	const users = "the user's"
	stores := strings.Fields(`NATS_URL NATS_CREDS NATS_USER KUBECONFIG KUBERNETES_SERVICE_HOST MONGODB_URI ETCDCTL_ENDPOINTS
		ETCDCTL_USER FIRESTORE_EMULATOR_HOST AWS_ENDPOINT_URL_DYNAMODB AWS_PROFILE AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN
		PGHOSTADDR PGPASSWORD DATABASE_URL REDIS_URL REDIS_PASSWORD CONSUL_HTTP_TOKEN MYSQL_PWD LOCKPROOF_REDIS_URL`)
	others := strings.Fields("REDIS_LOCK_TTL ETCDCTL_API MY_SETTING HTTP_PROXY")
	for _, name := range append(others, stores...) {
		t.Setenv(name, users)
	}
	t.Setenv("LOCKPROOF_NATS_URL", "")
	temporary := Kind{Variable: "LOCKPROOF_NATS_URL"}.Environ()
	for _, name := range stores {
		if lookUp(temporary, name) == users {
			t.Errorf("a client of a temporary server inherits %s", name)
		}
		for _, k := range []Kind{{Variable: "LOCKPROOF_REDIS_URL"}, Server("mine", "127.0.0.1:1")} {
			if lookUp(k.Environ(), name) != users {
				t.Errorf("%s: a client lacks %s", k.Notice(), name)
			}
		}
	}
	for _, name := range others {
		if lookUp(temporary, name) != users {
			t.Errorf("a client of a temporary server lacks %s", name)
		}
	}
	if lookUp(temporary, "KUBECONFIG") != os.DevNull || !strings.HasPrefix(lookUp(temporary, "no_proxy"), "127.0.0.1,") {
		t.Error("a client may use ~/.kube/config or an HTTP proxy")
	}
}

func TestNoticeNamesServerWithoutSecrets(t *testing.T) {
	t.Setenv("LOCKPROOF_NATS_URL", "nats://ann:S3CRET@db:4222")
	for want, k := range map[string]Kind{
		"": Memory(),
		"using your server: LOCKPROOF_NATS_URL=nats://ann:xxxxx@db:4222": {Variable: "LOCKPROOF_NATS_URL"},
		"using your server: a:1, b:2":                                    Server("mine", "a:1", "b:2"),
	} {
		if got := k.Notice(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
