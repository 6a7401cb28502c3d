# The program of each member of a replicated PostgreSQL server: it starts the server's etcd and Patroni (ADR 33).
# Guarantees: it elects and promotes no primary. Only a seed without peers founds an etcd, and runs initdb only in a
# new slot 0: Patroni has no `bootstrap` section. It deletes only the files of a standby, and only while a primary runs
# that does not count on that standby. It restarts what hangs, but releases the role of the primary only if Patroni has
# a successor with all acknowledged writes (ADR 46).
import contextlib, copy, glob, http.client, json, os, pwd, re, shutil, signal, socket, subprocess, sys, threading, time

# The input, beside the environment variables: see `members.ts`.
with open('/usr/local/lib/photoncloud-member.json') as settings_file:
    SETTINGS = json.load(settings_file)
PATRONI_SETTINGS = SETTINGS['patroni']
PATRONI_PORT = SETTINGS['ports']['patroni']
ETCD_PORT = SETTINGS['ports']['etcd']
ETCD_PEER_PORT = SETTINGS['ports']['etcdPeers']
PATRONI_FILE = SETTINGS['files']['patroni']
CLONE_SCRIPT = SETTINGS['files']['clone']

# For member-check.sh. This one exists once the member has been the primary, or has caught up with it.
CAUGHT_UP = '/tmp/caught-up'
# Exists while the member's etcd serves no reads.
ETCD_DOWN = '/tmp/etcd-down'
# Exists while PostgreSQL hangs, and may not be killed.
HANGS = '/tmp/postgres-hangs'

HOSTS = os.environ['MEMBER_HOSTS'].split()
SLOT = int(os.environ['PHOTONCLOUD_SLOT'])
SEED = os.environ.get('PHOTONCLOUD_SEED')
HOST, NAME, LOCAL = HOSTS[SLOT], f'member{SLOT}', '127.0.0.1'
PEER_URL = f'http://{HOST}:{ETCD_PEER_PORT}'
PASSWORD = os.environ['POSTGRES_PASSWORD']
DATA = os.environ['PGDATA'].rstrip('/')
ROOT = os.path.dirname(DATA)
KEYS = '/service/postgres'
# It is in the container, so it outlives the files of the volume.
ETCD_ID = '/tmp/etcd-id'
programs, said = {}, None


def say(text):
    global said
    if text != said:
        print(text, flush=True)
    said = text


def pause(seconds=1):
    for name, program in list(programs.items()):
        if program.poll() is not None:
            sys.exit(f'{name} exited with code {program.returncode}')
    time.sleep(seconds)


def read(path):
    try:
        with open(path, errors='replace') as file:
            return file.read()
    except OSError:
        return ''


def write(path, text, mode='w'):
    with open(path, mode) as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def remove(path):
    if os.path.exists(path):
        os.remove(path)


def output(*command, **env):
    done = subprocess.run(command, capture_output=True, text=True, env={**os.environ, **env})
    return done.stdout.strip() if done.returncode == 0 else None


def etcd(host, *words):
    return output('etcdctl', f'--endpoints={host}:{ETCD_PORT}', '--command-timeout=3s', *words, ETCDCTL_API='3')


def etcd_members(host):
    return json.loads(etcd(host, 'member', 'list', '-w', 'json') or '{}').get('members', [])


def patroni(host, path, method='GET', body=None, timeout=5):
    connection = http.client.HTTPConnection(host, PATRONI_PORT, timeout=timeout)
    try:
        connection.request(method, path, body and json.dumps(body))
        response = connection.getresponse()
        text = response.read()
        return None if response.status != 200 else json.loads(text) if method == 'GET' else True
    except (OSError, ValueError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def find_peer(path='/primary', timeout=5):
    for host in HOSTS:
        # With the dot, no search domain answers for a slot that the server lacks.
        status = host != HOST and patroni(f'{host}.', path, timeout=timeout)
        if status:
            return host, status
    return None, {}


def streaming(status):
    return [
        member['application_name']
        for member in status.get('replication', [])
        if member['state'] == 'streaming' and member['application_name'].startswith('member')
    ]


def sync_state(host):
    text = etcd(host, 'get', f'{KEYS}/sync', '--print-value-only')
    return json.loads(text) if text else {}


def needs_nothing_here(primary, status):
    # Patroni may promote a member that this key names, whatever data it has. Without a standby, no write is acknowledged meanwhile.
    state = sync_state(primary)
    return state.get('leader', NAME) != NAME and (NAME not in json.dumps(state) or not streaming(status))


def await_primary():
    while True:
        host, status = find_peer()
        if host and needs_nothing_here(host, status):
            return
        say('waiting for a primary to clone')
        pause()


# ---------------------------------------------------------------- the start


def prepare():
    user = pwd.getpwnam('postgres')
    os.makedirs(ROOT, exist_ok=True)
    if os.getuid() == 0:
        os.chown(ROOT, user.pw_uid, user.pw_gid)
        os.initgroups('postgres', user.pw_gid)
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
    os.environ.update(HOME='/tmp', PATH=f"/usr/lib/postgresql/{os.environ.get('PG_MAJOR')}/bin:{os.environ['PATH']}")
    os.chdir('/')
    # A single server has its files at the root of the volume. PG_VERSION moves last, so that an interrupted move continues.
    if os.path.exists(f'{ROOT}/PG_VERSION'):
        os.makedirs(DATA, 0o700, exist_ok=True)
        for name in sorted(os.listdir(ROOT), key=lambda name: name == 'PG_VERSION'):
            if f'{ROOT}/{name}' != DATA:
                os.rename(f'{ROOT}/{name}', f'{DATA}/{name}')
    # In a new container, another process may have the number of the previous server.
    remove(f'{DATA}/postmaster.pid')
    for path in (CAUGHT_UP, ETCD_DOWN, HANGS):
        remove(path)


def initialize():
    if SLOT != 0 or os.path.exists(f'{ROOT}/etcd'):
        sys.exit(f'could not continue with this member alone: {DATA} has no database. Restore a backup')
    fresh = f'{DATA}.new'
    shutil.rmtree(fresh, ignore_errors=True)
    command = ['docker-entrypoint.sh', 'postgres', '-c', f'listen_addresses={LOCAL}']
    programs['postgres'] = subprocess.Popen(command, env={**os.environ, 'PGDATA': fresh})
    while output('pg_isready', '-h', LOCAL) is None:
        pause(0.2)
    stop('postgres')
    os.rename(fresh, DATA)


def start_etcd(peers=(PEER_URL,), state='existing'):
    flags = {
        'name': HOST,
        'data-dir': f'{ROOT}/etcd',
        'logger': 'zap',
        'log-level': 'error',
        'pre-vote': 'true',
        'auto-compaction-retention': '1',
        'snapshot-count': '10000',
        'listen-client-urls': f'http://0.0.0.0:{ETCD_PORT}',
        'advertise-client-urls': f'http://{HOST}:{ETCD_PORT}',
        'listen-peer-urls': f'http://0.0.0.0:{ETCD_PEER_PORT}',
        'initial-advertise-peer-urls': PEER_URL,
        'initial-cluster': ','.join(f"{url.split('/')[2].split(':')[0]}={url}" for url in peers),
        'initial-cluster-state': state,
        'initial-cluster-token': SEED or NAME,
    }
    env = {**os.environ, 'ETCD_UNSUPPORTED_ARCH': 'arm64'} if os.uname().machine == 'aarch64' else None
    programs['etcd'] = subprocess.Popen(['etcd', *(f'--{name}={value}' for name, value in flags.items())], env=env)


def found():
    if not os.path.exists(f'{DATA}/PG_VERSION'):
        initialize()
    say('founding the etcd of this server')
    shutil.rmtree(f'{ROOT}/etcd', ignore_errors=True)
    start_etcd(state='new')
    settings = copy.deepcopy(PATRONI_SETTINGS)
    parameters = settings['postgresql']['parameters']
    parameters.update(
        json.loads(read(f'{DATA}/patroni.dynamic.json') or '{}').get('postgresql', {}).get('parameters', {})
    )
    # Patroni would replace these by its defaults.
    for name in (
        'max_connections max_locks_per_transaction max_prepared_transactions max_worker_processes max_wal_senders '
        'max_replication_slots track_commit_timestamp wal_level'
    ).split():
        parameters[name] = subprocess.check_output(['postgres', '-C', name], text=True).strip()
    parameters['max_wal_senders'] = max(16, int(parameters['max_wal_senders']))
    tuned = read(f'{DATA}/postgresql.auto.conf')
    if re.search(r"(?mi)^synchronous_commit = '(?!on|remote_apply)", tuned):
        print('resetting synchronous_commit, with which a failover would lose writes', flush=True)
        write(f'{DATA}/postgresql.auto.conf', "synchronous_commit = 'on'\n", 'a')
    rule = '\nhost replication postgres all md5\n'
    if rule not in read(f'{DATA}/pg_hba.conf'):
        write(f'{DATA}/pg_hba.conf', rule, 'a')
    while etcd(LOCAL, 'put', f'{KEYS}/config', json.dumps(settings)) is None:
        pause(0.2)
    subprocess.check_call(['sync', '-f', ROOT])
    write(f'{ROOT}/seed', SEED)


def own_members(host):
    return {f"{member['ID']:x}": member for member in etcd_members(host) if PEER_URL in member['peerURLs']}


def join():
    os.makedirs(f'{ROOT}/etcd', 0o700, exist_ok=True)
    while True:
        pause()
        primary, status = find_peer()
        if not primary:
            # The cause of its exit may have passed, and no primary may come without its vote.
            if os.path.isdir(f'{ROOT}/etcd/member/wal'):
                return start_etcd()
            say('waiting for a primary to clone')
            continue
        previous = own_members(primary)
        if read(ETCD_ID) and read(ETCD_ID) not in previous:
            say('another instance has replaced this member')
            continue
        say('joining the etcd of this server, once all of its other members answer')
        write(ETCD_ID, '')
        # This also ends a predecessor that still runs.
        for number in previous:
            etcd(primary, 'member', 'remove', number)
        # A learner has no vote, so a join that fails costs no quorum. etcd allows one at a time.
        if not needs_nothing_here(primary, status) or any(member.get('isLearner') for member in etcd_members(primary)):
            continue
        added = etcd(primary, 'member', 'add', HOST, '--learner', f'--peer-urls={PEER_URL}', '-w', 'json')
        if added:
            break
    shutil.rmtree(f'{ROOT}/etcd')
    start_etcd([member['peerURLs'][0] for member in json.loads(added)['members']])


def await_quorum():
    while etcd(LOCAL, 'get', KEYS) is None:
        # Its files are damaged or outdated.
        if programs['etcd'].poll() is not None:
            del programs['etcd']
            join()
        say('waiting for a majority of the members')
        primary, _ = find_peer()
        for number, member in own_members(primary).items() if primary else []:
            if member.get('isLearner'):
                etcd(primary, 'member', 'promote', number)
        time.sleep(0.5)
    write(ETCD_ID, ''.join(own_members(LOCAL)))


def start_patroni():
    write(
        PATRONI_FILE,
        json.dumps(
            {
                'scope': 'postgres',
                'name': NAME,
                'log': {'level': 'WARNING', 'traceback_level': 'DEBUG'},
                # So a member that its etcd has removed can do nothing.
                'etcd3': {'host': f'{LOCAL}:{ETCD_PORT}', 'use_proxies': True},
                'restapi': {'listen': f'0.0.0.0:{PATRONI_PORT}', 'connect_address': f'{HOST}:{PATRONI_PORT}'},
                'postgresql': {
                    'listen': '0.0.0.0:5432',
                    'connect_address': f'{HOST}:5432',
                    'data_dir': DATA,
                    'pgpass': '/tmp/pgpass',
                    'create_replica_methods': ['clone'],
                    'clone': {'command': f'sh -e {CLONE_SCRIPT}'},
                },
                'watchdog': {'mode': 'off'},
            }
        ),
    )
    logins = {
        f'PATRONI_{user}_{field}': value
        for user in ('SUPERUSER', 'REPLICATION')
        for field, value in (('USERNAME', 'postgres'), ('PASSWORD', PASSWORD))
    }
    # Its process group has its helpers, such as a clone, but not PostgreSQL.
    programs['patroni'] = subprocess.Popen(
        ['patroni', PATRONI_FILE], env={**os.environ, **logins}, start_new_session=True
    )


# ---------------------------------------------------------------- guards against hangs

# Each program has a thread that watches it, as any call may block on a frozen disk. A symptom includes a measure of
# progress, so that of a busy program changes. A program hangs if its symptom stays the same.

# Prints whether the server is a standby, and a detail. A standby names the processes that receive and replay the WAL. A
# primary on which processes wait for the WAL or for a standby says how far that has come. A sender that works drops a
# silent standby after `wal_sender_timeout`, so one that stays for longer hangs itself.
PROGRESS_QUERY = """SELECT pg_is_in_recovery(), CASE WHEN pg_is_in_recovery()
    THEN (SELECT string_agg(pid::text, ' ') FROM pg_stat_activity WHERE backend_type IN ('startup', 'walreceiver'))
  WHEN EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type IN ('IO', 'LWLock') AND wait_event ~* '^wal(buf|init|insert|sync|write)')
    THEN 'its WAL stays at ' || pg_current_wal_flush_lsn()
  WHEN EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')
    AND CAST(current_setting('wal_sender_timeout') AS interval) BETWEEN '1ms' AND '10s'
    THEN (SELECT 'sender ' || pid || ' has read no reply since ' || reply_time
      FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum') ORDER BY flush_lsn, pid LIMIT 1) END"""

PAUSE_S, TIMEOUT_S, HUNG_AFTER_S = 2, 3, 15
PSQL = ['psql', '-XAtw', '-U', 'postgres']
stopping, is_standby, report = threading.Event(), False, None


def symptoms(*observers):
    ages, observed = {}, time.monotonic()
    while not stopping.wait(PAUSE_S):
        current = []
        for observe in observers:
            # Without memory or a free process, nothing is known.
            with contextlib.suppress(OSError):
                current.append(observe())
        # The time for which the whole machine was paused does not count.
        elapsed, observed = min(time.monotonic() - observed, PAUSE_S + TIMEOUT_S), time.monotonic()
        ages = {symptom: ages[symptom] + elapsed if symptom in ages else 0 for symptom in current if symptom}
        oldest = max(ages, key=ages.get, default=None)
        if not stopping.is_set():
            yield oldest, ages.get(oldest, 0)


def silence_of(pid):
    fields = pid and read(f'/proc/{pid}/stat').rpartition(')')[2].split()
    # It runs, or waits for a processor.
    if not fields or fields[0] == 'R':
        return None
    faults_and_times = ' '.join(fields[7:13])
    return f'process {pid} neither responds nor works ({faults_and_times})'


def status_of(host, port, path):
    connection = http.client.HTTPConnection(host, port, timeout=TIMEOUT_S)
    try:
        connection.request('GET', path)
        return connection.getresponse().status
    except ConnectionError:
        return 'closed'
    except (OSError, http.client.HTTPException):
        return 'silent'
    finally:
        connection.close()


def serves_reads(host):
    return status_of(host, ETCD_PORT, '/health') == 200


def guard_etcd():
    patience_s = HUNG_AFTER_S
    for symptom, seconds in symptoms(lambda: not serves_reads(LOCAL) and programs['etcd'].pid):
        if not symptom:
            patience_s = HUNG_AFTER_S
            remove(ETCD_DOWN)
        # An election takes less.
        if seconds >= 5:
            write(ETCD_DOWN, '')
        if seconds < patience_s:
            continue
        # A restart brings back no majority.
        responds = status_of(LOCAL, ETCD_PORT, '/version') == 200
        if responds and not any(serves_reads(f'{host}.') for host in HOSTS if host != HOST):
            continue
        hung = programs.pop('etcd')
        hung.kill()
        print('restarting etcd: it serves no reads', flush=True)
        hung.wait()
        start_etcd()
        # On a slow machine, or without a majority, its start takes longer than a hang.
        patience_s *= 2


def observe_patroni():
    # It is absent while a hung PostgreSQL is replaced.
    program = programs.get('patroni')
    status = program and status_of(LOCAL, PATRONI_PORT, '/liveness')
    if status == 503:
        return f'the loop of process {program.pid} has stopped'
    # Its port is closed while it starts.
    return status in ('silent', 'closed') and not os.path.exists(ETCD_DOWN) and silence_of(program.pid)


def kill_patroni():
    program = programs.pop('patroni', None)
    if program:
        os.killpg(program.pid, signal.SIGKILL)
    return program


def guard_patroni():
    for symptom, seconds in symptoms(observe_patroni):
        hung = seconds >= HUNG_AFTER_S and kill_patroni()
        if not hung:
            continue
        print(f'restarting Patroni: {symptom}', flush=True)
        hung.wait()
        if not stopping.is_set():
            start_patroni()


def silence_of_postmaster():
    # On a machine that swaps, psql may not even have connected. A postmaster has no work without a connection.
    with socket.socket() as connection:
        connection.settimeout(1)
        connection.connect_ex((LOCAL, 5432))
    return silence_of(read(f'{DATA}/postmaster.pid').partition('\n')[0])


def wakeups_of(pid):
    return ' '.join(re.findall(r'ctxt_switches:\s+(\d+)', read(f'/proc/{pid}/status')))


def silence_of_replication(pids):
    for pid in pids:
        wakeups = wakeups_of(pid)
        # An idle process wakes up for this signal, finds no work, and waits again.
        os.kill(int(pid), signal.SIGUSR1)
        time.sleep(0.1)
        if wakeups_of(pid) == wakeups and silence_of(pid):
            return f'process {pid} of the replication does not wake up ({wakeups})'


def follow_progress():
    # It keeps its connection: while commits hang, waiting clients take all the others.
    global is_standby, report
    while not stopping.wait(PAUSE_S):
        with contextlib.suppress(OSError), subprocess.Popen(
            PSQL, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        ) as psql:
            print(PROGRESS_QUERY, r'\watch 1', file=psql.stdin)
            psql.stdin.close()
            for line in psql.stdout:
                in_recovery, is_row, detail = line.strip().partition('|')
                if not is_row:
                    continue
                is_standby = in_recovery == 't'
                report = is_standby, detail
        is_standby = False


def observe_progress():
    global report
    in_recovery, detail = report or (False, '')
    # Each report counts once, as the next one may be late on a busy server.
    report = None
    return silence_of_replication(detail.split()) if in_recovery else detail


def observe_postmaster():
    # A server that starts, recovers or has too many clients refuses at once.
    try:
        subprocess.run([*PSQL, '-c', 'SELECT'], capture_output=True, timeout=TIMEOUT_S)
    except subprocess.TimeoutExpired:
        return silence_of_postmaster()


def is_paused():
    return '"pause": true' in read(f'{DATA}/patroni.dynamic.json')


def has_successor():
    return any(find_peer(path, TIMEOUT_S)[0] for path in ('/sync', '/quorum', '/primary'))


def kill(pid):
    try:
        os.kill(int(pid), signal.SIGKILL)
    except OSError:
        pass


def note_hang(symptom):
    # The write may block, and a standby may still return.
    name = 'note'
    if not any(thread.name == name for thread in threading.enumerate()):
        threading.Thread(target=write, args=(HANGS, symptom), name=name, daemon=True).start()


def guard_postgres():
    for symptom, seconds in symptoms(observe_progress, observe_postmaster):
        if seconds < HUNG_AFTER_S:
            remove(HANGS)
        elif is_paused():
            note_hang(symptom)
        elif symptom.startswith('sender '):
            # Patroni no longer counts on the standby of that sender, so it would promote none.
            kill(symptom.split()[1])
            print(f'PostgreSQL restarts, because commits wait: {symptom}', flush=True)
        elif is_standby or has_successor():
            end_member(symptom)
        else:
            note_hang(symptom)


def end_member(symptom):
    stopping.set()
    kill_patroni()
    for path in glob.glob('/proc/[0-9]*/comm'):
        if read(path) == 'postgres\n':
            kill(path.split('/')[2])
    print(f'killed PostgreSQL, which hangs: {symptom}', flush=True)
    # A new Patroni would renew the lock of this member. Meanwhile the successor may need the vote of this etcd.
    deadline = time.monotonic() + 2 * PATRONI_SETTINGS['ttl']
    while time.monotonic() < deadline and not find_peer(timeout=TIMEOUT_S)[0]:
        time.sleep(1)
    os._exit(1)


# ---------------------------------------------------------------- the running member


def has_caught_up():
    if patroni(LOCAL, '/primary'):
        return True
    primary, status = find_peer()
    settings = NAME in streaming(status) and patroni(primary, '/config')
    if not settings:
        return False
    # The seed accepts writes by itself until the first standby has its data.
    count = max(1, (len(etcd_members(LOCAL)) - 1) // 2, settings.get('synchronous_node_count', 1))
    strict = {'synchronous_mode_strict': settings.get('synchronous_mode_strict', True), 'synchronous_node_count': count}
    if {**settings, **strict} == settings:
        return bool(sync_state(LOCAL).get('sync_standby'))
    patroni(primary, '/config', 'PATCH', strict)
    return False


def awaited_segment():
    for path in glob.glob('/proc/[0-9]*/cmdline'):
        title = re.match(r'postgres: postgres: startup +(?:waiting for|recovering) \w{8}(\w{16})', read(path))
        if title:
            return title[1]


def clone_if_too_far_behind(segment):
    primary, status = find_peer()
    if not primary or NAME in streaming(status):
        return
    query = "SELECT min(substr(name, 9)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
    oldest = output(
        'psql', '-XAt', '-h', primary, '-U', 'postgres', '-c', query, PGPASSWORD=PASSWORD, PGCONNECT_TIMEOUT='5'
    )
    if oldest and segment < oldest and needs_nothing_here(primary, status):
        print('cloning the primary again: it no longer has the WAL that this standby needs', flush=True)
        patroni(LOCAL, '/reinitialize', 'POST', {'force': True})


def lower_priority():
    # Busy queries share the limit of the container with Patroni and etcd, which must renew the lock in time.
    # At the lowest priority, those two could starve PostgreSQL on a busy machine.
    try:
        os.setpriority(os.PRIO_PROCESS, int(read(f'{DATA}/postmaster.pid').split()[0]), 10)
    except (OSError, ValueError, IndexError):
        pass


def watch():
    segment, checked = None, time.monotonic()
    while True:
        pause()
        lower_priority()
        if not os.path.exists(CAUGHT_UP) and has_caught_up():
            write(CAUGHT_UP, '')
        if time.monotonic() - checked < 15:
            continue
        before, segment, checked = segment, awaited_segment(), time.monotonic()
        if segment and segment == before:
            clone_if_too_far_behind(segment)


def switch_over():
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline and all(program.poll() is None for program in list(programs.values())):
        if not streaming(patroni(LOCAL, '/primary') or {}):
            return
        say('asking Patroni for a switchover')
        if patroni(LOCAL, '/switchover', 'POST', {'leader': NAME}, 30):
            return say('Patroni has switched over')
        time.sleep(1)


def stop(name):
    program = programs.pop(name, None)
    if program:
        program.send_signal(signal.SIGINT if name == 'postgres' else signal.SIGTERM)
        program.wait()


def on_signals(handler):
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, handler)


on_signals(lambda *_: sys.exit())
try:
    prepare()
    if SEED and read(f'{ROOT}/seed') != SEED and not os.path.exists(ETCD_ID) and not find_peer('/patroni', 2)[0]:
        found()
    elif os.path.isdir(f'{ROOT}/etcd/member/wal'):
        start_etcd()
    else:
        join()
    await_quorum()
    if not os.path.exists(f'{DATA}/global/pg_control'):
        await_primary()
        shutil.rmtree(DATA, ignore_errors=True)
    start_patroni()
    for task in (guard_etcd, guard_patroni, guard_postgres, follow_progress):
        threading.Thread(target=task, daemon=True).start()
    watch()
finally:
    stopping.set()
    on_signals(lambda *_: None)
    if 'patroni' in programs:
        switch_over()
    for name in ('postgres', 'patroni', 'etcd'):
        stop(name)
