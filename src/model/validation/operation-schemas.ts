// The schemas of operations. They have their own module because they are large, and only the controller needs them.
export { default as operationSchemas } from '#schemas/api/operations.json' with { type: 'json' };
