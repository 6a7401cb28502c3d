// The nodes, with how much of their CPU, memory and disk is in use.
import { Link } from 'wouter';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { NodeStatus } from '#dashboard/pages/subjects.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Meter, units } from '#dashboard/ui/usage.tsx';

type Usage = ResultOf<'listUsage'>[number];

const maxNodes = 5;

export function Machines() {
  const nodes = useRecords('node');
  const { data: usage } = useOperation('listUsage', { subject: 'nodes' }, { watch: [], everyMs: 5000 });
  const usages = new Map(usage?.map((row) => [row.node_id, row]));
  const isActive = ({ state }: RecordOf<'node'>): number => Number(state === 'active');
  const total = nodes.data?.length ?? 0;
  return (
    <Section title="Nodes" note={total || undefined} actions={total > maxNodes && <Link href="/nodes">All nodes</Link>}>
      <Loaded query={nodes}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="No nodes yet" />
          ) : (
            <ul className="card list">
              {found
                .toSorted((a, b) => isActive(a) - isActive(b))
                .slice(0, maxNodes)
                .map((node) => (
                  <Machine key={node.node_id} node={node} usage={usages.get(node.node_id)} />
                ))}
            </ul>
          )
        }
      </Loaded>
    </Section>
  );
}

/** Returns the disk that is nearest to being full. */
function fullestDisk({ disks = [] }: Usage): { size: number; share: number } | undefined {
  const measured = disks.map(({ free_bytes: free, used_bytes: used }) => ({
    size: used + free,
    share: used / (used + free),
  }));
  return measured.filter(({ size }) => size > 0).sort((a, b) => b.share - a.share)[0];
}

function Machine({ node, usage }: { node: RecordOf<'node'>; usage: Usage | undefined }) {
  const { node_id: id } = node;
  const { cpu_millicores: cores, memory_bytes: memory } = usage?.resources ?? {};
  const disk = usage && fullestDisk(usage);
  const gauges = [
    { label: 'CPU', share: usage?.shares.cpu_millicores, size: cores && units.cpu_millicores(cores) },
    { label: 'Memory', share: usage?.shares.memory_bytes, size: memory && units.memory_bytes(memory) },
    { label: 'Disk', share: disk?.share, size: disk && units.memory_bytes(disk.size) },
  ];
  return (
    <li className="machine" aria-label={id}>
      <div className="row">
        <Link href={`/nodes/${id}`} className="title">
          {id}
        </Link>
        <NodeStatus node={node} />
      </div>
      {gauges.map(({ label, share, size }) => (
        <div key={label} className="field">
          <small className="muted">
            {label} <span className="size">{size}</span>
          </small>
          <Meter label={`${label} of ${id}`} share={share} />
        </div>
      ))}
    </li>
  );
}
