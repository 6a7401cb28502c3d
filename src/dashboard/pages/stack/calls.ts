import type { ResultOf } from '#dashboard/api/types.ts';
import type { Tone } from '#dashboard/ui/text.tsx';

export type Call = ResultOf<'listCalls'>[number];

const securities: Record<Call['security'], { tone: Tone; label: string }> = {
  mtls: { tone: 'good', label: 'Mutual TLS' },
  local: { tone: 'good', label: 'Within one node' },
  wireguard: { tone: 'good', label: 'WireGuard' },
  tls: { tone: 'warn', label: 'TLS, no identity' },
  plain: { tone: 'warn', label: 'Plaintext' },
  refused: { tone: 'bad', label: 'Refused' },
};

export const securityOf = ({ security }: Call) => securities[security];
