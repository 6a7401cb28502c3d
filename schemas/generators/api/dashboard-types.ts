// Generates the types of the dashboard from the OpenAPI document, so that it relies on nothing that other clients lack.
import { compile } from 'json-schema-to-typescript';
import { openApi } from '#controller/api/openapi/document.ts';
import { type ApiSchema, json, objectOf, ref } from '#controller/api/openapi/routes.ts';

/** The source of a module with the type `Api`, and one for each schema. */
export function dashboardTypes(): Promise<string> {
  const { components, paths } = openApi();
  const operations: Record<string, ApiSchema> = {};
  for (const { post } of Object.values(paths)) {
    const [input, result] = [post?.requestBody, post?.responses[200]].map((body) => body?.content?.[json]?.schema);
    if (!post?.['x-role'] || !input || !result) continue;
    const progress = result.$ref?.replace(/^.*\/([^/]*)Result$/, '$1Progress') ?? '';
    operations[post.operationId] = objectOf({
      input,
      result,
      ...(progress in components.schemas && { progress: ref(progress) }),
    });
  }
  const root = { ...objectOf({ operations: objectOf(operations), records: ref('RecordByKind') }), components };
  // The generator would take a schema with only a description for an object.
  const text = JSON.stringify(root).replaceAll(/\{("description":"(?:[^"\\]|\\.)*")\}/g, '{$1,"tsType":"unknown"}');
  return compile(JSON.parse(text), 'Api', {
    bannerComment: '// Generated from the OpenAPI document by `make generate`. Do not edit.',
    additionalProperties: false,
    ignoreMinAndMaxItems: true,
    format: false,
  });
}
