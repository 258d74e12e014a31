# Runs as root on a host. It finds or receives the program that answers the operator's requests, and runs it.
# Each read waits for an answer to the line before it, so no command takes input that is meant for a later one.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH QUORATE_HOST_ROLE=serve
umask 022
echo "quorate machine $(uname -m)"
read -r digest bytes || exit

for program in /usr/local/bin/etcdutl /usr/bin/etcdutl /usr/local/lib/quorate/etcdutl; do
    if [ -f "$program" ] && [ "$(sha256sum <"$program")" = "$digest  -" ]; then
        exec "$program"
    fi
done

# The usual places for temporary files often allow no programs.
mkdir -p /usr/local/lib && directory=$(mktemp -d /usr/local/lib/quorate.XXXXXX) || exit
trap 'rm -rf "$directory"' EXIT
trap exit HUP INT PIPE TERM
echo "quorate send"
head -c "$bytes" >"$directory/etcdutl" && [ "$(sha256sum <"$directory/etcdutl")" = "$digest  -" ] || exit

if [ "$(head -c 7 "$directory/etcdutl" | tr -d '\0')" = '!<arch>' ]; then
    dpkg-deb --extract "$directory/etcdutl" "$directory" >&2 && "$directory/usr/bin/etcdutl"
else
    chmod 755 "$directory/etcdutl" && "$directory/etcdutl"
fi
