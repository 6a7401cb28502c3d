// The nodes, with how much of their CPU, memory and disk is in use.
import { Link } from 'wouter';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { NodeStatus } from '#dashboard/pages/subjects.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Meter, units } from '#dashboard/ui/usage.tsx';
import { fullestDisk, mostLoaded, type Usage } from './load.ts';

const maxNodes = 5;

export function Machines() {
  const nodes = useRecords('node');
  const { data: usage } = useOperation('listUsage', { subject: 'nodes' }, { watch: [], everyMs: 5000 });
  const usages = new Map(usage?.map((row) => [row.node_id, row]));
  const total = nodes.data?.length ?? 0;
  const hasMore = total > maxNodes;
  const note = hasMore ? `${maxNodes} of ${total}: the inactive and the most loaded` : total || undefined;
  return (
    <Section title="Nodes" note={note} actions={hasMore && <Link href="/nodes">All nodes</Link>}>
      <Loaded query={nodes}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="No nodes yet" />
          ) : (
            <ul className="card list">
              {mostLoaded(found, usages, maxNodes).map((node) => (
                <Machine key={node.node_id} node={node} usage={usages.get(node.node_id)} />
              ))}
            </ul>
          )
        }
      </Loaded>
    </Section>
  );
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
