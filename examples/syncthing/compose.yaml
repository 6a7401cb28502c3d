# A directory that is replicated between all machines, with Syncthing. See docs/guides/replicated-directory.md.
#
#   photoncloud-ctl stack deploy shared
#
# Replication is asynchronous and has no locks: never put a database there. It is no backup either, as it replicates deletions.
services:
  # Replace it with your app.
  app:
    image: ${APP_IMAGE:-busybox:1}
    command: [httpd, -f, -p, "8080", -h, /files]
    init: true
    user: ${OWNER:-1000:1000}
    expose: [8080]
    volumes: [files:/files]
    depends_on: { sync: { condition: service_healthy } }
    deploy: { mode: global }
    # The backups of `sync` have these files.
    x-photoncloud: { backup: { exclude: [files] } }

  sync:
    image: ${SYNC_IMAGE:-syncthing/syncthing:2.0}
    init: true
    # Only the instances of this service reach each other. None of the ports is published.
    networks: [sync]
    expose: [22000, 22001]
    volumes: [files:/files, state:/var/syncthing]
    environment:
      OWNER: ${OWNER:-1000:1000}
      STHOMEDIR: /var/syncthing/config
      # The image would open the GUI and its API on a TCP port, without a password.
      STGUIADDRESS: ""
    # Syncthing stays root in its container, so that it can replicate the files of any user, with their owners.
    entrypoint:
      - sh
      - -ec
      - |
        chown "$$OWNER" /files
        mkdir -p -m 700 "$$STHOMEDIR"
        cat >"$$STHOMEDIR/config.xml" <<END
        <configuration version="37">
          <folder id="files" path="/files" type="sendreceive" rescanIntervalS="3600" fsWatcherEnabled="true" fsWatcherDelayS="1">
            <maxConflicts>-1</maxConflicts>
            <minDiskFree unit="%">1</minDiskFree>
            <syncOwnership>true</syncOwnership>
          </folder>
          <gui enabled="true">
            <address>/var/syncthing/api.sock</address>
            <apikey>only-root-reaches-the-socket</apikey>
            <unixSocketPermissions>0600</unixSocketPermissions>
          </gui>
          <options>
            <listenAddress>tcp://0.0.0.0:22000</listenAddress>
            <reconnectionIntervalS>5</reconnectionIntervalS>
            <globalAnnounceEnabled>false</globalAnnounceEnabled>
            <localAnnounceEnabled>false</localAnnounceEnabled>
            <relaysEnabled>false</relaysEnabled>
            <natEnabled>false</natEnabled>
            <urAccepted>-1</urAccepted>
            <crashReportingEnabled>false</crashReportingEnabled>
            <autoUpgradeIntervalH>0</autoUpgradeIntervalH>
          </options>
        </configuration>
        END
        # Each instance offers its device ID, and trusts those that it gets from sync.mesh: that name leads to a random instance of this
        # service, and to nothing else. Syncthing dials the same name until it has met each device.
        pair() {
          device_id() { grep -m 1 -oE '([A-Z2-7]{7}-){7}[A-Z2-7]{7}'; }
          until known=$$(syncthing cli show system 2>/dev/null | grep myID | device_id); do sleep 1; done
          nc -ll -p 22001 -e echo "$$known" &
          while sleep 2; do
            id=$$(nc -w 5 sync.mesh 22001 </dev/null 2>/dev/null | device_id) || continue
            case $$known in *$$id*) continue ;; esac
            syncthing cli config devices add-json '{ "deviceID": "'$$id'", "addresses": ["tcp://sync.mesh:22000"] }' &&
              syncthing cli config folders files devices add --device-id "$$id" && known="$$known $$id"
          done
        }
        pair &
        exec syncthing serve --no-browser --no-restart
    healthcheck:
      # Without this marker, Syncthing assumes that the disk is missing, and replicates nothing.
      test: ls -d /files/.stfolder && syncthing cli show version
      interval: 30s
      start_interval: 2s
    deploy: { mode: global }
    x-photoncloud:
      # Syncthing's connections never end by themselves.
      drain_s: 0
      # It has the key and the index of one machine. With the index of its time, Syncthing would undo the restore of a backup.
      backup: { exclude: [state] }

networks:
  sync:

volumes:
  files:
  state:
