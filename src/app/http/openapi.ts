import type { StandardJSONSchemaV1 } from '@standard-schema/spec'
import type { Schema } from '../../common/base/schema.js'
import { validate } from '../model/entity/values/schema.js'
import type { Route, RouteDescription } from './route.js'

const STRING = { type: 'string' }
const BOOLEAN = { type: 'boolean' }
const PARAMETERS = {
  id: { in: 'path', required: true, description: 'The id of the entity or run.' },
  'Idempotency-Key': {
    in: 'header',
    description:
      'Requests with the same key take effect once. An anonymous client needs at least 20 random characters.',
  },
  cursor: { in: 'query', description: 'The "cursor" of the previous page.' },
  through: { in: 'query', description: 'The "cursor" of the last page that a stream shows, or "end" for all pages.' },
  wait: { in: 'query', description: 'How long to wait for the result, such as 30s. At most 1m.' },
  status: { in: 'query', description: 'Lists only the runs with this status.' },
  label: {
    in: 'query',
    description: 'Lists only the runs with all these labels, each as name=value.',
    schema: { type: 'array', items: STRING },
  },
  since: { in: 'query', description: 'Milliseconds since the Unix epoch.', schema: { type: 'integer' } },
  after: { in: 'query', description: 'The id of the last event of the stream that was received.' },
  'Last-Event-ID': { in: 'header', description: 'The id of the last event that the client has received.' },
  question: { in: 'query', description: 'The question that the signal answers. It must be open and unanswered.' },
  child: { in: 'query', description: 'Selects the output of a descendant, by the field "child" of a child event.' },
}
const ERROR = {
  type: 'object',
  required: ['code', 'message', 'mayHaveBeenApplied'],
  properties: {
    code: STRING,
    message: STRING,
    mayHaveBeenApplied: BOOLEAN,
    isRejection: BOOLEAN,
    isRunOutcome: BOOLEAN,
    details: {},
  },
}

/** The named schemas of a document. */
type Components = Record<string, object>

/** Describes the routes in OpenAPI 3.1. */
export function describeRoutes(routes: readonly Route[], { title, basePath }: { title: string; basePath: string }) {
  const schemas: Components = { Error: ERROR }
  const paths: Record<string, object> = {}
  for (const { method, path, type, description } of routes) {
    const { operationId, summary, parameters = [] } = description
    const template = path.replace(':id', '{id}')
    const names = template === path ? parameters : (['id', ...parameters] as const)
    const operation = {
      operationId,
      summary,
      tags: [type],
      parameters: [
        ...names.map((name) => ({ name, schema: STRING, ...PARAMETERS[name] })),
        ...describeViewParameters(schemas, description),
      ],
      requestBody: describeBody(schemas, description),
      responses: describeResponses(schemas, description),
    }
    paths[template] = { ...paths[template], [method.toLowerCase()]: operation }
  }
  const servers = [{ url: basePath || '/' }]
  return { openapi: '3.1.0', info: { title, version: '1' }, servers, paths, components: { schemas } }
}

function describeBody(schemas: Components, { body, operationId }: RouteDescription): object | undefined {
  if (body === undefined) return undefined
  if ('jsonSchema' in body) return { content: json(body.jsonSchema) }
  if ('fields' in body) return describeFields(schemas, operationId, Object.entries(body.fields))
  if ('value' in body) {
    if (body.value === undefined) return undefined
    return { required: isRequired(body.value), content: json(addSchema(schemas, operationId, body.value, 'input')) }
  }
  return body.arguments.length === 0 ? undefined : describeArguments(schemas, operationId, body.arguments)
}

function describeFields(schemas: Components, operationId: string, fields: [string, Schema | undefined][]): object {
  const properties = fields
    .filter(([, each]) => each !== undefined)
    .map(([name, each]) => [name, addSchema(schemas, `${operationId}.${name}`, each, 'input')])
  const required = fields.filter(([, each]) => isRequired(each)).map(([name]) => name)
  return {
    required: required.length > 0,
    content: json({
      type: 'object',
      properties: Object.fromEntries(properties),
      required,
      additionalProperties: false,
    }),
  }
}

function describeViewParameters(schemas: Components, { viewArguments = [], operationId }: RouteDescription): object[] {
  if (viewArguments.length === 0) return []
  const description = "A JSON array of the view's arguments."
  return [{ name: 'args', in: 'query', description, ...describeArguments(schemas, operationId, viewArguments) }]
}

function describeArguments(schemas: Components, operationId: string, list: readonly Schema[]): object {
  const prefixItems = list.map((each, at) => addSchema(schemas, `${operationId}.${at + 1}`, each, 'input'))
  const minItems = list.findLastIndex(isRequired) + 1
  return {
    required: minItems > 0,
    content: json({ type: 'array', prefixItems, minItems, maxItems: prefixItems.length }),
  }
}

function describeResponses(schemas: Components, { operationId, statuses, output, stream }: RouteDescription) {
  const result = json(addSchema(schemas, operationId, output, 'output'))
  const errorBody = json({ $ref: '#/components/schemas/Error' })
  const all = {
    200: {
      description: 'The result.',
      content: { ...(stream !== 'output' && result), ...(stream && { 'text/event-stream': {} }) },
    },
    202: { description: 'The run has no result yet.', content: json({ type: 'object', properties: { id: STRING } }) },
    204: { description: 'Done, or there is no value.' },
    404: { description: 'The entity does not exist.', content: errorBody },
  }
  const error = { description: 'An error.', content: errorBody }
  return { ...Object.fromEntries(statuses.map((status) => [status, all[status]])), default: error }
}

/** Adds a schema to the components, and returns a reference to it. A schema without a JSON form allows any value. */
function addSchema(schemas: Components, owner: string, schema: Schema | undefined, side: 'input' | 'output'): object {
  const converter = (schema?.['~standard'] as Partial<StandardJSONSchemaV1.Props> | undefined)?.jsonSchema
  if (converter === undefined) return {}
  const name = `${owner}.${side}`
  const $ref = `#/components/schemas/${name}`
  try {
    // References within the schema are relative to its root, which is no longer the root of the document.
    const text = JSON.stringify(converter[side]({ target: 'draft-2020-12' }))
    schemas[name] = JSON.parse(text.replaceAll('"$ref":"#', `"$ref":"${$ref}`))
    return { $ref }
  } catch {
    return { description: 'This value is validated, but JSON Schema cannot express its type.' }
  }
}

function isRequired(schema: Schema | undefined): boolean {
  try {
    validate('a missing value', schema, undefined)
    return false
  } catch {
    return true
  }
}

function json(schema: object) {
  return { 'application/json': { schema } }
}
