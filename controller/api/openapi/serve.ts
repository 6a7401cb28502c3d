// Serves the OpenAPI document and its page. They are public, and built at the first request: most controllers never get
// one.
import type { FastifyInstance } from 'fastify';

export function addDocumentRoutes(app: FastifyInstance): void {
  let built: ReturnType<typeof build> | undefined;
  app.get('/v1/openapi.json', async (_request, reply) =>
    reply.type('application/json').send((await (built ??= build())).json),
  );
  app.get('/v1/docs', async (_request, reply) => {
    const { page, policy } = await (built ??= build());
    return reply.type('text/html; charset=utf-8').header('content-security-policy', policy).send(page);
  });
}

/** Builds the document and its page as buffers, which all responses share. */
async function build(): Promise<{ json: Buffer; page: Buffer; policy: string }> {
  const [{ openApi }, { pagePolicy, renderPage }] = await Promise.all([import('./document.ts'), import('./page.ts')]);
  const document = openApi();
  return { json: Buffer.from(JSON.stringify(document)), page: Buffer.from(renderPage(document)), policy: pagePolicy };
}
