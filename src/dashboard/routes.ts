// The pages of the dashboard. Those with a `label` are in the navigation, in this order.
import type { ComponentType } from 'react';
import type { OperationName } from './api/types.ts';
import { Overview } from './pages/overview.tsx';
import { Service } from './pages/service/index.tsx';
import { Stack } from './pages/stack.tsx';

export interface PageRoute {
  /** A pattern of wouter; the page reads its parts with `useParams`. */
  path: string;
  page: ComponentType;
  label?: string;
  /** The navigation leaves the page out for a person who may not run this operation. */
  needs?: OperationName;
}

export const routes: readonly PageRoute[] = [
  { path: '/', page: Overview, label: 'Overview' },
  { path: '/stacks/:stack', page: Stack },
  { path: '/services/:name/:tab?', page: Service },
];
