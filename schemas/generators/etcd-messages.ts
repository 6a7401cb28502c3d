// Generates src/chainfire/wire/etcd.ts from etcd's .proto files, which the etcd3 package contains; with --check it only
// compares.
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';

const out = 'src/chainfire/wire/etcd.ts';

/** etcd also serves gRPC's health protocol, whose file the package lacks. */
const health = `syntax = "proto3";
package grpc.health.v1;
message HealthCheckRequest { string service = 1; }
message HealthCheckResponse {
  enum ServingStatus { Unknown = 0; Serving = 1; NotServing = 2; ServiceUnknown = 3; }
  ServingStatus status = 1;
}`;

/** Fields that use all 64 bits. The other integers are revisions, counts, sizes and times, and fit into a number. */
const ids = new Set(['ID', 'lease', 'cluster_id', 'member_id', 'memberID', 'leader', 'targetID']);
/** The store keeps these messages as it sends them, so a field of such a type is a Buffer. */
const keptEncoded = new Set(['KeyValue', 'Event']);
const scalars: Readonly<Record<string, string>> = { bytes: 'Buffer', string: 'string', bool: 'boolean' };

function descendants(parent: protobuf.ReflectionObject): protobuf.ReflectionObject[] {
  const isParent = parent instanceof protobuf.Namespace;
  return isParent ? parent.nestedArray.flatMap((child) => [child, ...descendants(child)]) : [];
}

/** Many messages have no field, or only the header: each of the two shapes is generated once. */
function nameOf({ name, fieldsArray: fields }: protobuf.Type): string {
  if (fields.length === 0) return 'Nothing';
  return fields.length === 1 && fields[0]?.name === 'header' ? 'Done' : name;
}

/** The field's type for protobufjs and for TypeScript. */
function typesOf({ name, type, resolvedType: inner }: protobuf.Field): [string, string] {
  if (!inner) return [type, scalars[type] ?? (ids.has(name) ? 'bigint' : 'number')];
  if (inner instanceof protobuf.Enum) return ['int32', 'number'];
  return keptEncoded.has(inner.name) ? ['bytes', 'Buffer'] : [nameOf(inner), nameOf(inner)];
}

function messageSource(message: protobuf.Type): string {
  const fields = message.fieldsArray.map((field) => {
    const [type, declared] = typesOf(field);
    const isOptional = !field.repeated && (field.partOf !== null || /^[A-Z]/.test(type));
    const marks = [
      field.repeated && "rule: 'repeated'",
      isOptional && 'isOptional: true',
      declared === 'bigint' && 'isId: true',
    ];
    return {
      declaration: `${field.name}: ${declared}${field.repeated ? '[]' : ''}${isOptional ? ' | undefined' : ''}`,
      description: `${field.name}: { ${[`id: ${field.id}`, `type: '${type}'`, ...marks].filter(Boolean).join(', ')} }`,
    };
  });
  const name = nameOf(message);
  return [
    `export interface ${name} { ${fields.map((field) => field.declaration).join('; ')} }`,
    `export const ${name} = message<${name}>('${name}', { ${fields.map((field) => field.description).join(', ')} });`,
  ].join('\n');
}

/** `CompareResult.NotEqual` becomes `compareResults.not_equal`. */
function enumSource({ name, parent, values }: protobuf.Enum): string {
  const singular = name === 'Type' ? `${parent?.name}Type` : name;
  const plural = singular.replace(/^./, (first) => first.toLowerCase()) + (singular.endsWith('s') ? 'es' : 's');
  const members = Object.entries(values).map(
    ([member, value]) => `${member.replace(/\B[A-Z]/g, '_$&').toLowerCase()}: ${value}`,
  );
  return `export const ${plural} = { ${members.join(', ')} } as const;`;
}

const root = new protobuf.Root().loadSync(fileURLToPath(import.meta.resolve('etcd3/proto/rpc.proto')), {
  keepCase: true,
});
protobuf.parse(health, root, { keepCase: true });
const all = descendants(root.resolveAll());
const source = `${[
  "// Generated from etcd's .proto files by `make generate` (schemas/generators/etcd-messages.ts). Do not edit.",
  "import { message } from './protobuf.ts';\n",
  ...all.filter((declaration) => declaration instanceof protobuf.Enum).map(enumSource),
  ...new Set(all.filter((declaration) => declaration instanceof protobuf.Type).map(messageSource)),
].join('\n')}\n`;

const path = `${import.meta.dirname}/../../${out}`;
if (!process.argv.includes('--check')) writeFileSync(path, source);
else if (readFileSync(path, 'utf8') !== source) {
  process.stderr.write(`${out} does not match etcd's .proto files: run \`make generate\`\n`);
  process.exit(1);
}
