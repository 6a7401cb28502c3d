// Says where a service publishes its ports. Pure.
import { isUnspecified } from '#model/core/address.ts';
import type { Run } from '#model/core/generated.ts';
import { publicationsOf, type ResolvedPublication } from '#model/network/publish.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';

/** Ports that follow each other, from `first` on. */
interface Span {
  first: ResolvedPublication;
  count: number;
}

function continues({ count, first }: Span, next: ResolvedPublication): boolean {
  const isAlike = first.address === next.address && first.protocol === next.protocol;
  return isAlike && next.port === first.port + count && next.host_port === (first.host_port && first.host_port + count);
}

/**
 * Describes each published port or range, such as `10.0.0.1:8080 → 80`. `ip`, `listening`: of the instance, if they are
 * known.
 */
export function describePublished(run: Run | undefined, ip?: string, listening?: readonly number[]): string[] {
  const spans: Span[] = [];
  for (const publication of publicationsOf(run)) {
    const last = spans.at(-1);
    if (last && continues(last, publication)) last.count++;
    else spans.push({ first: publication, count: 1 });
  }
  return spans.map(({ count, first: { address = '0.0.0.0', host_port: fixed, port, protocol } }) => {
    const rangeSuffix = (from: number): string => (count > 1 ? `-${from + count - 1}` : '');
    const place = isUnspecified(address) ? ip : address;
    const isClosed =
      protocol !== 'udp' && listening?.every((listeningPort) => listeningPort < port || listeningPort >= port + count);
    const note = isClosed ? ` (closed so far: the app listens at ${listening?.slice(0, 5).join(' ')})` : '';
    const target = `${port}${rangeSuffix(port)}${protocol === 'udp' ? '/udp' : ''}${note}`;
    const on = `on ${place ?? 'all addresses'}`;
    if (fixed === undefined) return `a port that Docker chooses ${on} → ${target}`;
    return `${place === undefined ? `port ${fixed}${rangeSuffix(fixed)} ${on}` : hostPort(place, fixed) + rangeSuffix(fixed)} → ${target}`;
  });
}
