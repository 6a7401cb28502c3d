# Personal folders and a common one, shared by Samba, with an app on the common files. See docs/guides/volumes.md.
#
#   ANNA_PASSWORD=… BEN_PASSWORD=… APP_PASSWORD=… photoncloud-ctl stack deploy files
#
# Port 445 opens on every ingress node. If one has a public address, block that port at your provider.
services:
  # A file browser with WebDAV. Replace it with your app, and keep `user`.
  app:
    image: ${APP_IMAGE:-rclone/rclone:1}
    # Without its cache, it sees the changes of the share at once.
    command: [serve, webdav, /common, --addr, ":8080", --dir-cache-time, 0s]
    user: ${PUID:-1000}:${PGID:-1000}
    environment: { RCLONE_USER: family, RCLONE_PASS: "${APP_PASSWORD:?}" }
    expose: [8080]
    volumes: [common:/common]
    depends_on: { samba: { condition: service_healthy } }
    x-photoncloud:
      routes: [{ host: "${DOMAIN:-files.internal}" }]
      # The backups of `samba` have these files.
      backup: { exclude: [common] }

  samba:
    image: ${DEBIAN_IMAGE:-debian:13-slim}
    init: true
    # The app has no need to call it.
    networks: [samba]
    expose: [445]
    volumes: [common:/common, personal:/personal]
    environment:
      # One line for each user: PASSWORD_ and the name, in lower-case letters and digits.
      PASSWORD_anna: ${ANNA_PASSWORD:?}
      PASSWORD_ben: ${BEN_PASSWORD:?}
      PUID: ${PUID:-1000}
      PGID: ${PGID:-1000}
    entrypoint:
      - sh
      - -ec
      - |
        # Samba checks who may open a folder. All files then get the owner of the app, so that both sides can change them.
        cat >/etc/samba/smb.conf <<END
        [global]
        server role = standalone server
        server min protocol = SMB3
        server smb encrypt = required
        restrict anonymous = 2
        disable netbios = yes
        disable spoolss = yes
        load printers = no
        # A client that caches a file would miss the changes of the app.
        oplocks = no
        smb2 leases = no
        map archive = no
        read only = no

        [common]
        path = /common
        force user = files-owner

        # Each user has a share with their own name.
        [homes]
        path = /personal/%S
        valid users = %S
        browseable = no
        force user = files-owner
        END
        # After a restart of the container, the accounts exist.
        exists() { getent "$$@" >/dev/null; }
        exists group files-owner || groupadd --non-unique --gid "$$PGID" files-owner
        exists passwd files-owner || useradd --non-unique --uid "$$PUID" --gid files-owner files-owner
        chown "$$PUID:$$PGID" /common
        for name in $$(env -0 | sed -zn 's/^PASSWORD_\([^=]*\)=.*/\1/p' | tr '\0' ' '); do
          exists passwd "$$name" || useradd --no-user-group "$$name"
          install -d -m 700 -o "$$PUID" -g "$$PGID" "/personal/$$name"
          printenv "PASSWORD_$$name" "PASSWORD_$$name" | smbpasswd -s -a "$$name"
        done
        exec smbd --foreground --no-process-group --debug-stdout </dev/null
    healthcheck:
      test: smbcontrol smbd ping
      interval: 30s
      start_interval: 2s
    x-photoncloud:
      run:
        build:
          script: |
            apt-get update
            apt-get install --yes --no-install-recommends samba
      # Devices in the VPN reach routes, and no published ports.
      routes: [{ listen: 445 }]
      # A mounted share keeps its connection open.
      drain_s: 0

networks:
  samba:

volumes:
  common:
  personal:
