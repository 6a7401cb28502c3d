// Creates a stack from the source that the address names.
import { lazy } from 'react';
import { useSearchParams } from 'wouter';

const FromFile = lazy(() => import('./from-file.tsx'));
const FromRepository = lazy(() => import('./from-repository.tsx'));
const FromApp = lazy(() => import('./from-app.tsx'));
const FromCatalog = lazy(() => import('./from-catalog.tsx'));
const Install = lazy(() => import('./install.tsx'));

export function Deploy() {
  const [search] = useSearchParams();
  const from = search.get('from');
  const app = search.get('app');
  if (from === 'file') return <FromFile />;
  if (from === 'image' || from === 'directory') return <FromApp key={from} from={from} />;
  if (from === 'catalog') return app ? <Install key={app} template={app} /> : <FromCatalog />;
  return <FromRepository />;
}
