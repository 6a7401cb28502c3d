// A small catalog, for tests. Its app serves its mounted directory with busybox, at two ports.

/** Returns the files of the catalog, by path. `page`: the text that the app serves. */
export function catalogFiles({ image = 'notes:1', page = 'first' } = {}): Record<string, string> {
  const meta = (description: string, ...tags: string[]): string =>
    JSON.stringify({ version: '1.0', description, tags, logo: 'logo.svg' });
  return {
    LICENSE: 'Harbour Licence\n\nCopyright (c) 2026 Ada\n',
    'blueprints/notes/meta.json': meta('Keeps short texts', 'wiki'),
    'blueprints/notes/logo.svg':
      '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 8 8"><circle cx="4" cy="4" r="4" fill="teal"/></svg>',
    'blueprints/notes/docker-compose.yml': `services:
  web:
    image: ${image}
    command: [sh, -c, 'trap exit TERM; httpd -p 8081 -h /site/admin; httpd -f -p 8080 -h /site & wait']
    restart: unless-stopped
    ports:
      - 8080
    volumes:
      - ../files/site:/site:ro
    environment:
      - PASSWORD=\${PASSWORD}
      - URL=\${URL}
`,
    'blueprints/notes/template.toml': `[variables]
main_domain = "\${domain}"
admin_domain = "\${domain}"
secret = "\${password:24}"

[config]
env = ["PASSWORD=\${secret}", "URL=http://\${main_domain}"]
domains = [
  { serviceName = "web", port = 8080, host = "\${main_domain}" },
  { serviceName = "web", port = 8081, host = "\${admin_domain}" },
]
mounts = [
  { filePath = "site/index.html", content = "${page}" },
  { filePath = "/site/admin/index.html", content = "\${secret}" },
]
`,
    'blueprints/watcher/meta.json': meta('Takes notes of \u001b[2Jcontainers'),
    'blueprints/watcher/docker-compose.yml': `services:
  watcher:
    image: ${image}
    environment: ["TOKEN=\${TOKEN:?}", "KEY=\${KEY}"]
    volumes: ["/var/log:/logs:ro"]
`,
    'blueprints/watcher/template.toml': '[config.env]\nKEY = "${base64}"\n',
  };
}
