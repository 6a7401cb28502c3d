// esbuild puts imported style sheets into the dashboard's one.
declare module '*.css';
