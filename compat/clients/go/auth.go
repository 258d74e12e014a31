package main

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// Enables authentication, works as a user who may access one prefix, and disables it again.
func authentication(ctx context.Context, f *fixture) {
	logIn := func(name, password string) (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{
			Context:   ctx,
			Endpoints: f.endpoints[:1],
			Username:  name,
			Password:  password,
			TLS:       certificates(),
			Logger:    zap.NewNop(),
		})
	}
	succeeds := func(_ any, err error) { check(err) }

	admin := f.dial(f.endpoints[0])
	defer admin.Close()
	for _, name := range []string{"root", "alice"} {
		succeeds(admin.UserAdd(ctx, name, "secret"))
		succeeds(admin.RoleAdd(ctx, name))
		succeeds(admin.UserGrantRole(ctx, name, name))
	}
	succeeds(admin.RoleGrantPermission(ctx, "alice", "auth/", "auth0", clientv3.PermissionType(clientv3.PermReadWrite)))
	succeeds(admin.AuthEnable(ctx))

	_, err := logIn("alice", "wrong")
	refused(err, rpctypes.ErrAuthFailed)
	alice, err := logIn("alice", "secret")
	check(err)
	defer alice.Close()
	root, err := logIn("root", "secret")
	check(err)
	defer root.Close()

	// Setting the password revokes the token, so the client has to log in again.
	succeeds(root.UserChangePassword(ctx, "alice", "secret"))
	_, err = alice.Put(ctx, "other", "1")
	refused(err, rpctypes.ErrPermissionDenied)
	seen := watch(ctx, alice, "auth/a")
	succeeds(alice.Put(ctx, "auth/a", "1"))
	assertEqual(len(next(ctx, seen).Events), 1, "the number of events")
	succeeds(alice.Delete(ctx, "auth/a"))
	session, err := concurrency.NewSession(alice)
	check(err)
	check(concurrency.NewMutex(session, "auth/lock").Lock(ctx))
	succeeds(alice.KeepAliveOnce(ctx, session.Lease()))
	check(session.Close())

	succeeds(root.AuthDisable(ctx))
	f.settle(ctx)
}
