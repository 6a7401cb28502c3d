// Draws the services of a stack and their calls, from left to right. Loaded on demand, because of dagre's size.
import { Graph, layout } from '@dagrejs/dagre';
import { useCallback, useMemo, useState } from 'react';
import { Link } from 'wouter';
import { type Call, securityOf } from './calls.ts';
import { type ServiceSummary, stateOf } from '#dashboard/pages/subjects.tsx';

interface Point {
  x: number;
  y: number;
}

const box = { width: 160, height: 56 };
const label = { width: 112, height: 20, labelpos: 'c' } as const;
/** A wider map scrolls, so that its text stays readable. */
const minZoom = 0.75;

/** Lays out the graph of services and calls, and returns its size and the positions of its nodes and edges. */
function arrange(names: readonly string[], pairs: readonly (readonly [string, string])[]) {
  const graph = new Graph().setGraph({ rankdir: 'LR', nodesep: 20, ranksep: 72, marginx: 24, marginy: 24 });
  for (const name of names) graph.setNode(name, { ...box });
  for (const [source, target] of pairs) graph.setEdge(source, target, { ...label });
  layout(graph);
  const { width = 0, height = 0 } = graph.graph() as { width?: number; height?: number };
  return {
    size: { width, height },
    nodes: names.map((name) => ({ name, ...(graph.node(name) as Point) })),
    edges: pairs.map(([source, target]) => graph.edge(source, target) as Point & { points: Point[] }),
  };
}

/**
 * Returns the SVG path of an edge, from the side of one box through its label to the side of the other box. The curve
 * is horizontal at each of its points.
 */
function curveOf(edge: Point & { points: Point[] }, from: Point, to: Point): string {
  const direction = Math.sign(to.x - from.x);
  const sidesOf = ({ x, y }: Point, width: number) =>
    [-direction, direction].map((sign) => ({ x: x + (sign * width) / 2, y }));
  const between = edge.points
    .slice(1, -1)
    .flatMap((point) => (point.x === edge.x ? sidesOf(point, label.width) : point));
  const all = [...sidesOf(from, box.width).slice(1), ...between, ...sidesOf(to, box.width).slice(0, 1)];
  return all
    .map(({ x, y }, at) => {
      const last = all[at - 1];
      return last ? `C${(last.x + x) / 2} ${last.y} ${(last.x + x) / 2} ${y} ${x} ${y}` : `M${x} ${y}`;
    })
    .join('');
}

/** Draws the services of a stack as a graph of their calls. */
export default function CallMap({
  stack,
  services,
  calls,
}: {
  stack: string;
  services: readonly ServiceSummary[];
  calls: readonly Call[];
}) {
  const servicesByName = new Map(services.map((service) => [service.service, service]));
  const pairs = calls.map(({ source, target }) => [source, target] as const);
  const names = [...new Set([...servicesByName.keys(), ...pairs.flat()])];
  // A change of state moves nothing.
  const { edges, nodes, size } = useMemo(() => arrange(names, pairs), [JSON.stringify([names, pairs])]);
  const places = new Map(nodes.map((node) => [node.name, node]));
  const [availableWidth, setAvailableWidth] = useState(size.width);
  const measure = useCallback((frame: HTMLDivElement) => {
    const observer = new ResizeObserver(() => setAvailableWidth(frame.clientWidth));
    observer.observe(frame);
    return () => observer.disconnect();
  }, []);
  return (
    <div ref={measure} className="card map" role="group" aria-label="Map of calls" tabIndex={0}>
      <div style={{ ...size, zoom: Math.max(minZoom, Math.min(1, availableWidth / size.width)) }}>
        <svg {...size} aria-hidden="true">
          {calls.map((call, at) => {
            const edge = edges[at];
            const from = places.get(call.source);
            const to = places.get(call.target);
            if (!edge || !from || !to) return null;
            const side = Math.sign(to.x - from.x);
            return (
              <g key={`${call.source} ${call.target}`} className={securityOf(call).tone}>
                <path d={curveOf(edge, from, to)} className="line" />
                <path d={`M${to.x - (side * box.width) / 2} ${to.y}l${-7 * side} -4v8z`} className="arrow" />
                <rect
                  x={edge.x - label.width / 2}
                  y={edge.y - label.height / 2}
                  width={label.width}
                  height={label.height}
                  rx="10"
                />
                <text x={edge.x} y={edge.y}>
                  {securityOf(call).label}
                </text>
              </g>
            );
          })}
        </svg>
        {nodes.map(({ name, x, y }) => {
          const service = servicesByName.get(name);
          const state = service && stateOf(service);
          return (
            <Link
              key={name}
              href={`/services/${name}`}
              className="card"
              style={{ ...box, left: x - box.width / 2, top: y - box.height / 2 }}
            >
              <strong className="clipped">
                {service && name.startsWith(`${stack}-`) ? name.slice(stack.length + 1) : name}
              </strong>
              <small className={`status ${state?.tone ?? 'idle'}`}>
                {state?.label ?? 'Outside the stack'}
                {service && !service.is_job && ` · ${service.ready}/${service.desired}`}
              </small>
            </Link>
          );
        })}
      </div>
    </div>
  );
}
