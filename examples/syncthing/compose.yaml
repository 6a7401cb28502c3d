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
      # Seconds that a copy may be behind, or cut off, before the health check warns.
      MAX_LAG_S: ${MAX_LAG_S:-120}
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
            touch "/tmp/seen/$$id"
            case $$known in *$$id*) continue ;; esac
            syncthing cli config devices add-json '{ "deviceID": "'$$id'", "addresses": ["tcp://sync.mesh:22000"] }' &&
              syncthing cli config folders files devices add --device-id "$$id" && known="$$known $$id"
          done
        }
        api() {
          curl -fsS -m 30 --unix-socket /var/syncthing/api.sock -H 'X-API-Key: only-root-reaches-the-socket' "http://localhost/rest/$$1"
        }
        # Prints a line for each peer that is not connected. One that has not responded for an hour may have been removed; if it is
        # lost instead, the cluster reports that.
        offline_peers() {
          for id in $$(echo "$$connections" | awk -F '"' 'length($$2) == 63 { id = $$2 } /"connected": false/ { print id }'); do
            find "/tmp/seen/$$id" -mmin -60
          done
        }
        # Prints why this copy may differ from the others, or nothing.
        find_lag() {
          [ "$$completion" ] && connections=$$(api system/connections) || { echo 'lag unknown'; return; }
          behind=$$(echo "$$completion" | awk '/"need(Items|Deletes)"/ { sum += $$2 } END { print sum + 0 }')
          offline=$$(offline_peers | wc -l)
          [ "$$behind" = 0 ] || echo "files behind: $$behind"
          [ "$$offline" = 0 ] || echo "peers offline: $$offline"
          echo "$$connections" | grep -q '"connected"' || echo 'no peer found'
        }
        # Writes the note that the health check prints. In the check itself, the search of a large directory would time out.
        report() {
          set +e
          lag_s=0 conflicts=0
          while sleep 10; do
            completion=$$(api 'db/completion?folder=files')
            lag=$$(find_lag)
            if [ "$$lag" ]; then lag_s=$$((lag_s + 10)); else lag_s=0; fi
            # The sequence number changes with each file.
            sequence=$$(echo "$$completion" | grep '"sequence"')
            [ "$$sequence" = "$$searched" ] || conflicts=$$(find /files -name '*.sync-conflict-*' | wc -l)
            searched=$$sequence
            warnings=$$(
              [ "$$conflicts" = 0 ] || echo "conflicts: $$conflicts"
              [ "$$lag_s" -le "$$MAX_LAG_S" ] || echo "$$lag"
            )
            note=$${warnings:+warning: $$warnings}
            echo "note: $${note:-$${lag:-up to date}}" | tr '\n' , | sed 's/,$$//; s/,/, /g' >/tmp/note.new && mv /tmp/note.new /tmp/note
          done
        }
        mkdir -p /tmp/seen
        echo 'note: starting' >/tmp/note
        pair &
        report &
        exec syncthing serve --no-browser --no-restart
    healthcheck:
      # Without this marker, Syncthing assumes that the disk is missing, and replicates nothing.
      # A conflict or lag does not fail the check: that would cut the instance off from the others, and block deployments.
      test: ls -d /files/.stfolder >/dev/null && syncthing cli show version >/dev/null && cat /tmp/note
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
