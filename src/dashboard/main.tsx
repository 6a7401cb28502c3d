// Starts the dashboard in the browser.
import { QueryClientProvider } from '@tanstack/react-query';
import { createRoot } from 'react-dom/client';
import { queries } from './api/queries.ts';
import { App } from './app.tsx';
import './style.css';

createRoot(document.body.appendChild(document.createElement('div'))).render(
  <QueryClientProvider client={queries}>
    <App />
  </QueryClientProvider>,
);
