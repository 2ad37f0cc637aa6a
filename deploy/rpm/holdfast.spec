# Packs files that are already installed in the build root; see tools/release/native.py. The scripts behave
# like those in deploy/deb, which give the reasons.
Name: holdfast
Version: %{holdfast_version}
Release: 1
Summary: %{holdfast_summary}
License: Apache-2.0
AutoReqProv: no
Requires: ca-certificates
Requires(post): /usr/bin/systemd-sysusers

%description
%{holdfast_description}

%post
systemd-sysusers holdfast.conf || exit 1
if [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload || true
fi
if [ "$1" -gt 1 ]; then
    echo "holdfast: upgraded; a running service stays at its version until you restart it."
    echo "holdfast: restart one member at a time: systemctl restart holdfast"
fi

%preun
if [ "$1" = 0 ]; then
    if [ -d /run/systemd/system ]; then
        systemctl stop holdfast.service 'holdfast-backup@*' || true
    fi
    rm -f /etc/systemd/system/multi-user.target.wants/holdfast.service \
        /etc/systemd/system/timers.target.wants/holdfast-backup@*.timer
fi

%postun
if [ "$1" = 0 ]; then
    if [ -d /run/systemd/system ]; then
        systemctl --system daemon-reload || true
    fi
    if ! rmdir /var/lib/holdfast 2>/dev/null && [ -e /var/lib/holdfast ]; then
        echo "holdfast: the data in /var/lib/holdfast was not removed; delete it if no cluster needs it."
    fi
fi

%files
%defattr(-,root,root,-)
%dir /etc/holdfast
# Not shipped. Listing it keeps an upgrade from removing the copy that 1.0.0-rc.2 installed.
%ghost %config(noreplace) %attr(0644,root,root) /etc/holdfast/holdfast.yaml
/usr/bin/*
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/libexec/holdfast
/usr/share/bash-completion/completions/*
/usr/share/zsh/site-functions/*
/usr/share/man/man1/*
/usr/share/doc/holdfast
/usr/share/holdfast
