// The command that joins a machine, and the machines that ask to join without a token.
import { useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { Problems } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, CopyField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Facts, Failure, Notice, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { printable, Sentence, Status, Time } from '#dashboard/ui/text.tsx';

type Machine = RecordOf<'waiting-machine'>;

/** Tokens and waiting machines are outside of the keys whose changes the controller streams. */
const everyMs = 1000;

const roleLabels = {
  ingress: 'Ingress: serves domains at the ports 80 and 443',
  builder: 'Builder: fetches repositories and builds images',
};

/** Returns the name and the roles of a new node: their input, their flags and their fields. */
function useNewNode() {
  const { bind, reset, values } = useFields({ node: '' });
  const [roles, setRoles] = useState<string[]>([]);
  const input = { node: values.node || undefined, roles };
  const fields = (
    <>
      <TextField label="Name of the node" placeholder="The host name of the machine" {...bind('node')} />
      {Object.entries(roleLabels).map(([role, label]) => (
        <CheckField
          key={role}
          label={label}
          checked={roles.includes(role)}
          onChange={(isChecked) =>
            setRoles(isChecked ? [...roles, role] : roles.filter((candidate) => candidate !== role))
          }
        />
      ))}
    </>
  );
  const onClose = (): void => {
    reset();
    setRoles([]);
  };
  return { input, fields, onClose };
}

export function AddNode() {
  const { fields, input, onClose } = useNewNode();
  return (
    <Action
      label="Add a node"
      look="primary"
      title="Add a node"
      operation="createToken"
      input={{ ...input, ttlMs: 3_600_000, uses: 1 }}
      changes={[
        {
          subject: 'join token',
          action: 'create',
          notes: ['you get a command with which one machine joins, within an hour'],
        },
      ]}
      command={commandLine('createToken', input)}
      onClose={onClose}
      showResult={(token) => <JoinSteps {...token} isIngress={input.roles.includes('ingress')} />}
    >
      {fields}
    </Action>
  );
}

/** Shows the commands with which a new machine joins, and whether it has joined. */
function JoinSteps({
  advice_actions: actions,
  command,
  isIngress,
  token_id: id,
  warnings = [],
}: ResultOf<'createToken'> & { isIngress: boolean }) {
  const version = useRecords('controller').data?.[0]?.version;
  return (
    <>
      {warnings.map((text) => (
        <Notice key={text} tone="warn" title={<Sentence text={text} actions={actions} />} />
      ))}
      <p>
        On the new machine, install the package of PhotonCloud {version}. Then run this there in a shell of root, as
        after <code>sudo -i</code>.
      </p>
      {isIngress && (
        <CopyField
          label="Free the ports 80 and 443"
          text="systemctl disable --now caddy"
          hint="Open them in its firewall too."
        />
      )}
      {/* `install` prepares Docker and the firewall. Without the join, it would create another cluster. */}
      <CopyField
        label="Join the cluster"
        text={`${command} && ${commandLine('install')}`}
        hint="It is shown only once. Keep it secret until you have used it."
      />
      <JoinState id={id} />
    </>
  );
}

/** Shows whether a machine has joined with this token, or the token has expired. */
function JoinState({ id }: { id: string }) {
  const token = useRecords('join-token', id, { everyMs });
  const [record] = token.data ?? [];
  const node = record?.used?.[0]?.node_id;
  if (token.error) return <Failure error={token.error} />;
  if (node !== undefined) return <JoinedNode node={node} />;
  const hasEnded =
    token.data && (!record || record.revoked_at !== undefined || Date.parse(record.expires_at) <= token.dataUpdatedAt);
  return (
    <p role="status">
      {hasEnded ? (
        <Status tone="bad">The command has expired or was revoked. Add the node again</Status>
      ) : (
        <Status tone="busy">Waiting for the machine</Status>
      )}
    </p>
  );
}

/** Shows whether a new node has joined, and then its problems: an active node can still be unable to run apps. */
function JoinedNode({ node }: { node: string }) {
  const found = useRecords('node', node);
  const all = useOperation('listProblems', {});
  const error = found.error ?? all.error;
  const problems = all.data?.filter(({ subject }) => subject === `node/${node}`);
  const isActive = found.data?.[0]?.state === 'active' && problems !== undefined;
  if (error) return <Failure error={error} />;
  return (
    <>
      <p role="status">
        <Status tone={!isActive ? 'busy' : problems.length > 0 ? 'warn' : 'good'}>
          <Link href={`/nodes/${node}`}>{isActive ? `${node} has joined` : `Waiting for the agent of ${node}`}</Link>
        </Status>
      </p>
      {isActive && problems.length > 0 && <Problems problems={problems} />}
    </>
  );
}

/** Shows nothing while no machine waits. */
export function WaitingMachines() {
  const enabled = useMay('listPendingMachines');
  const { data, error } = useOperation(
    'listPendingMachines',
    {},
    { watch: ['waiting-machine'], enabled, everyMs: 5 * everyMs },
  );
  if (error) return <Failure error={error} />;
  // Invalid records are among the problems.
  const machines = data?.filter((record) => record['invalid'] !== true) as Machine[] | undefined;
  if (!machines?.length) return null;
  return (
    <Section title="Machines that ask to join" note="Any machine that reaches a controller can ask, under any name">
      <Table
        label="waiting machines"
        rows={machines}
        first={10}
        keyOf={({ machine_id: id }) => id}
        textOf={({ hostname, ip, key_sha256: key, machine_id: id }) => `${hostname} ${ip} sha256:${key} ${id}`}
        columns={[
          { title: 'Host name', cell: ({ hostname }) => <strong className="clipped">{printable(hostname)}</strong> },
          { title: 'Address', kind: 'detail', cell: ({ ip }) => ip },
          { title: 'Key', kind: 'detail', cell: ({ key_sha256: key }) => <code>{key.slice(0, 16)}…</code> },
          {
            title: 'Asked',
            kind: 'detail',
            cell: (machine) => (machine.decision ? 'Approved' : <Time at={machine.announced_at} />),
          },
          { title: 'Actions', kind: 'actions', cell: (machine) => <Decide key={machine.key_sha256} {...machine} /> },
        ]}
      />
    </Section>
  );
}

/** Shows the buttons that approve or reject a waiting machine. */
function Decide({ decision, hostname, ip, key_sha256: key, machine_id: machine, remote_ip: remote }: Machine) {
  const { fields, input, onClose } = useNewNode();
  const [isCompared, setCompared] = useState(false);
  const decided = (after: string) =>
    [
      {
        subject: `waiting-machine/${machine}`,
        action: 'update',
        differences: [{ path: 'decision', before: decision, after }],
      },
    ] as const;
  return (
    <>
      {decision === undefined && (
        <Action
          label="Approve"
          title={`Approve ${printable(hostname)}`}
          operation="approveMachine"
          input={{ ...input, machine, key }}
          changes={decided('approved')}
          command={commandLine('approveMachine', { ...input, machine, key })}
          isIncomplete={!isCompared}
          onOpen={() => setCompared(false)}
          onClose={onClose}
        >
          <p>A node runs apps, and gets their secrets. Approve only a machine that you know.</p>
          <Facts facts={{ Address: ip, 'Asked from': remote, Key: <code>sha256:{key}</code> }} />
          <CheckField label="The machine has printed the same key" checked={isCompared} onChange={setCompared} />
          {fields}
        </Action>
      )}
      <Action
        label="Reject"
        look="danger"
        title={`Reject ${printable(hostname)}`}
        operation="rejectMachine"
        input={{ machine }}
        changes={decided('rejected')}
        command={commandLine('rejectMachine', { machine })}
      />
    </>
  );
}
