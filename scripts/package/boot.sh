#!/usr/bin/env bash
# Usage: boot.sh FOLDER. Starts systemd on a copy of this system whose changes stay in memory. FOLDER must be empty.
# services.py runs it as process 1 of new namespaces.
set -euo pipefail

if (($$ != 1)); then
  echo "boot.sh: this is not process 1 of a namespace; run scripts/package/services.py" >&2
  exit 2
fi
mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir changes work root
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" root

# The kernel is shared, so systemd must not change its settings or see its devices.
mount -t proc proc root/proc
mount --bind -o ro root/proc/sys root/proc/sys
mount -t sysfs -o ro sysfs root/sys
mount -t cgroup2 cgroup2 root/sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs root/dev
cp -a /dev/{null,zero,full,random,urandom,tty} root/dev
mkdir root/dev/{pts,shm}
mount -t devpts -o newinstance,ptmxmode=666 devpts root/dev/pts
ln -s pts/ptmx root/dev/ptmx
mount -t tmpfs -o mode=755 tmpfs root/run
mount -t tmpfs tmpfs root/tmp

cd root
mkdir former
pivot_root . former
umount --lazy /former

# No service of this machine starts, and no earlier installation of Vedette counts. This comes after the change of the root, because an
# absolute link would lead out of the copy before it.
rm -rf /{etc,lib}/systemd/system/*.{wants,requires} /etc/{fstab,vedette} /var/lib/vedette /var/log/journal
printf '[Unit]\nWants=basic.target systemd-journald.service\nAfter=basic.target systemd-journald.service\n' >/etc/systemd/system/bare.target
exec env -i container=other setpriv --bounding-set -sys_time,-sys_module,-sys_boot,-syslog,-audit_control,-audit_read \
  /lib/systemd/systemd --unit=bare.target
