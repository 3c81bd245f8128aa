// Takes each rule and each schema out of each template, one at a time.
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'rolldown'
import { describe, expect, it } from 'vitest'
import { isListExposure, type ListExposure } from '../../src/app/http/lists/definition.js'
import { type Exposure, expose, exposeList } from '../../src/app/index.js'
import { definitionOf, type EntityDefinition } from '../../src/app/model/entity/definition.js'
import type { ViewDefinition } from '../../src/app/model/entity/views/view.js'
import { type WorkflowDefinition, workflowOf } from '../../src/app/model/workflow/definitions/definition.js'
import { root } from '../conventions/project.js'

/** The file with each template's exposures, and the export that has them. */
const TEMPLATES = [
  ['minimal/app.ts', 'default'],
  ['agent/app.ts', 'default'],
  ['arena/app.ts', 'default'],
  ['auction/backend/app.ts', 'default'],
  ['cards/http.ts', 'httpApi'],
  ['chat/app.ts', 'default'],
  ['shop/api.ts', 'API'],
  ['webhooks/app.ts', 'default'],
] as const

/** Loads a template without its login, which would connect to a cluster, and without code that needs a later AI SDK. */
async function loadExposures(file: string, exportName: string): Promise<Exposure[]> {
  // From within the checkout, the bundle finds its packages.
  const folder = await mkdtemp(join(root, 'dist', 'template-'))
  const bundle = join(folder, 'app.mjs')
  try {
    await build({
      input: join(root, 'examples', file),
      external: (id) => !/^[./]/.test(id),
      tsconfig: false,
      shimMissingExports: true,
      logLevel: 'silent',
      plugins: [
        { name: 'no-login', load: (id) => (/\/(login|login-store|model-call)\.ts$/.test(id) ? 'export {}' : null) },
      ],
      output: { file: bundle, codeSplitting: false },
    })
    return (await import(pathToFileURL(bundle).href))[exportName].expose
  } finally {
    await rm(folder, { recursive: true })
  }
}

/** Names what is left out, and defines the exposure without it. */
type Removal = [what: string, define: () => unknown]

function removalsOf(exposure: Exposure): Removal[] {
  if (isListExposure(exposure)) return listRemovals(exposure)
  const { definition: target, ...options } = exposure
  const definition = definitionOf(target)
  const changes =
    definition.category === 'workflow'
      ? withoutRunSchemas(workflowOf(definition), exposure)
      : withoutEntitySchemas(definition, exposure)
  return [
    [`the rule of ${definition.type}`, () => expose(target, { ...options, authorize: undefined } as never)],
    ...changes.map(
      ([name, change]): Removal => [
        `the schema of ${name} in ${definition.type}`,
        () => expose({ ...target, ...change }, options as never),
      ],
    ),
  ]
}

function listRemovals({ authorize, list }: ListExposure): Removal[] {
  const { definition, index, name, prefix, bounds, schemas } = list
  const define = (options: object) => () =>
    exposeList(definition as never, index.name as never, { prefix, bounds, schemas, authorize, ...options } as never)
  const removals: Removal[] = [[`the rule of the list ${name}`, define({ authorize: undefined })]]
  if (schemas.length > 0) removals.push([`the schema of the list ${name}`, define({ schemas: undefined })])
  return removals
}

/** Names a schema, and has the fields of a definition that change without it. */
type Change = [name: string, fields: object]

function withoutEntitySchemas(definition: EntityDefinition, exposure: Exposure): Change[] {
  const { commandSchemas, views, live } = definition
  const changes: Change[] = []
  for (const name of exposure.commands ?? []) {
    if (commandSchemas.get(name)?.length) changes.push([name, { commandSchemas: without(commandSchemas, name) }])
  }
  for (const name of exposure.views ?? []) {
    if (views.get(name)!.schemas?.length) changes.push([name, { views: withoutViewSchemas(views, name) }])
  }
  for (const name of exposure.live?.views ?? []) {
    if (live!.views.get(name)!.schemas?.length)
      changes.push([name, { live: { ...live, views: withoutViewSchemas(live!.views, name) } }])
  }
  if (exposure.live?.input) changes.push(['the live input', { live: { ...live, input: undefined } }])
  return changes
}

function withoutRunSchemas({ runSchemas }: WorkflowDefinition, exposure: Exposure): Change[] {
  const changes: Change[] = []
  if (exposure.operations?.includes('start') && runSchemas.input !== undefined)
    changes.push(['the input', { runSchemas: { ...runSchemas, input: undefined } }])
  for (const kind of ['signals', 'updates'] as const) {
    for (const name of exposure[kind] ?? [])
      changes.push([name, { runSchemas: { ...runSchemas, [kind]: without<unknown>(runSchemas[kind], name) } }])
  }
  return changes
}

function without<Value>(map: ReadonlyMap<string, Value>, name: string): Map<string, Value> {
  return new Map([...map].filter(([key]) => key !== name))
}

function withoutViewSchemas(views: ReadonlyMap<string, ViewDefinition>, name: string): Map<string, ViewDefinition> {
  return new Map(views).set(name, { ...views.get(name)!, schemas: undefined })
}

for (const [file, exportName] of TEMPLATES) {
  const removals = (await loadExposures(file, exportName)).flatMap(removalsOf)

  describe(`examples/${file}`, () => {
    it.each(removals)('is refused without %s', (what, define) => {
      // If a workflow has schemas for other signals, one without a schema counts as undeclared.
      expect(define).toThrow(what.startsWith('the rule') ? 'does not say who may use it' : /schema|declares/)
    })
  })
}
