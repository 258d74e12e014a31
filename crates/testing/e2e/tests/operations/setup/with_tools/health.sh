#!/bin/sh
# Prints /health with GnuTLS, Java and Node, by address and by name. The file `env` of a client sets the variables.
port=${ETCDCTL_ENDPOINTS##*:}
openssl pkcs12 -export -in "$ETCDCTL_CERT" -inkey "$ETCDCTL_KEY" -passout pass:secret -out client.p12
for host in 127.0.0.1 localhost; do
    printf 'GET /health HTTP/1.0\r\nHost: localhost\r\n\r\n' |
        gnutls-cli --x509cafile "$ETCDCTL_CACERT" --x509certfile "$ETCDCTL_CERT" --x509keyfile "$ETCDCTL_KEY" \
            --port "$port" "$host"
    java Health "https://$host:$port/health"
    node health.js "https://$host:$port/health"
done
