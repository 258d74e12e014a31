package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"

	"go.etcd.io/etcd/client/v2"
)

// The v3 keys that store the nodes begin with this.
const prefix = "/quorate/v2/keys"

type object = map[string]any

// Users of API version 3 send their password with each request, and need permission for the v3 key of a node.
func authentication(ctx context.Context, anonymous client.KeysAPI) {
	call := func(path, token string, body object) (answer struct{ Token string }) {
		url := endpoints[0] + "/v3/auth/" + path
		request := must(http.NewRequestWithContext(ctx, "POST", url, bytes.NewReader(must(json.Marshal(body)))))
		if token != "" {
			request.Header.Set("Authorization", token)
		}
		response := must(mutualTLS.RoundTrip(request))
		defer response.Body.Close()
		assertEqual(response.StatusCode, http.StatusOK, "the status of "+path)
		assertEqual(json.NewDecoder(response.Body).Decode(&answer), nil, "the error in the answer")
		return answer
	}
	user := func(name, password string) client.KeysAPI {
		config := client.Config{Endpoints: endpoints[:1], Transport: mutualTLS, Username: name, Password: password}
		return client.NewKeysAPI(must(client.New(config)))
	}
	for _, name := range []string{"root", "alice"} {
		call("user/add", "", object{"name": name, "password": "secret"})
		call("role/add", "", object{"name": name})
		call("user/grant", "", object{"user": name, "role": name})
	}
	permission := object{"permType": "READWRITE", "key": []byte(prefix + "/auth/"), "range_end": []byte(prefix + "/auth0")}
	call("role/grant", "", object{"name": "alice", "perm": permission})
	call("enable", "", object{})
	defer func() {
		call("disable", call("authenticate", "", object{"name": "root", "password": "secret"}).Token, object{})
	}()

	const refused = client.ErrorCodeUnauthorized
	alice := user("alice", "secret")
	first := must(alice.Set(ctx, "/auth/a", "1", nil)).Index
	must(user("root", "secret").Set(ctx, "/auth/a", "2", nil))
	changed := must(alice.Watcher("/auth/a", &client.WatcherOptions{AfterIndex: first}).Next(ctx))
	assertResponse(changed, "set /auth/a=2 was /auth/a=1")
	assertEqual(code(alice.Set(ctx, "/other", "1", nil)), refused, "the code for another key")
	assertEqual(code(user("alice", "wrong").Get(ctx, "/auth/a", nil)), refused, "the code for a wrong password")
	assertEqual(code(anonymous.Get(ctx, "/auth/a", nil)), refused, "the code without a user")
}
