// Reasons that are about moves of data. `volume`: the service and slot.
import { row } from './row.ts';

export const moveReasons = {
  held_for_move: row({ to: 'text' }, ({ to }) => `it does not run until its data has moved to node ${to}`),
} as const;
