# Three hosts for the real ssh. Each login starts the real sshd on this machine, through a pipe, with a home of the host's own.
# "server" and "board" work, and the host key of "newbox" is unknown.
# shellcheck shell=bash
site=$SCRATCH/ssh
mkdir "$site" "$site"/{server,board,newbox}
# The sshd of root does not start without this empty directory.
[ "$(id -u)" != 0 ] || mkdir -p /run/sshd

ssh-keygen -q -t ed25519 -N '' -f "$site/host-key"
ssh-keygen -q -t ed25519 -N '' -f "$site/key"
echo "server,board $(cat "$site/host-key.pub")" >"$site/known-hosts"
cat >"$site/sshd-config" <<END
HostKey $site/host-key
AuthorizedKeysFile $site/key.pub
StrictModes no
END
cat >"$site/config" <<END
ProxyCommand /usr/sbin/sshd -i -f $site/sshd-config -E $site/log -o SetEnv=HOME=$site/%h
User $(id -un)
IdentityFile $site/key
UserKnownHostsFile $site/known-hosts
END

# ssh looks for its configuration in the account's true home, whatever HOME says.
printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$site/config" >"$SCRATCH/bin/ssh"
chmod +x "$SCRATCH/bin/ssh"
hash -r
ssh -o BatchMode=yes server true || lacks "an account that may log in by ssh"
