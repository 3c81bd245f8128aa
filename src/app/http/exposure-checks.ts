/**
 * Validates the options of `expose`. It refuses those that lack an access rule, or a schema for something that clients
 * send, and its errors name the line to add (decisions 0177 and 0178).
 */
import { expectOptions, formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type EntityDefinition, expectName, handlerOf } from '../model/entity/definition.js'
import { liveViewOf } from '../model/entity/live/definition.js'
import { expectExposable } from '../model/entity/views/view.js'
import { expectPriority } from '../model/limit/priority.js'
import { expectIdReuse } from '../model/workflow/api/start-options.js'
import type { WorkflowDefinition } from '../model/workflow/definitions/definition.js'
import type { ExposeEntityOptions, ExposeWorkflowOptions } from './expose-options.js'
import { expectRule, OPERATOR_OPERATIONS, operationsOf, RUN_PERMISSIONS } from './rules.js'

const NAMES = 'an array of strings or undefined'

export function expectEntityExposure(definition: EntityDefinition, options: ExposeEntityOptions): void {
  const { type } = definition
  expectOptions(options, {
    commands: NAMES,
    views: NAMES,
    live: 'an object or undefined',
    authorize: 'a string or a function or undefined',
  })
  const { commands = [], views = [], live = {} } = options
  expectOptions(live, { views: NAMES, input: 'true or false or undefined' })
  const liveViews = live.views ?? []
  const names = [...commands, ...views, ...liveViews]
  if (names.length === 0)
    throw invalidArgument(`the exposure of ${type}`, options, 'a list of commands or views to serve')
  for (const name of commands) expectCommandSchemas(definition, name)
  for (const name of views) expectExposable(type, handlerOf(definition, 'views', name), 'schemas')
  for (const name of liveViews) expectExposable(type, liveViewOf(definition, name), 'live.schemas')
  for (const name of names) expectName('an exposed name', name)
  if (live.input && definition.live?.input === undefined)
    throw invalidArgument('live.input', true, `false, because ${type} has no schema as live.input`)
  expectRule(`expose(${type})`, 'authorize', options.authorize, '({ caller, id }) => caller === id')
}

/**
 * A function's `length` leaves out rest parameters and those with defaults, so this check only gives an early error. What
 * makes a command safe is that each request is refused if it has an argument without a schema.
 */
function expectCommandSchemas(definition: EntityDefinition, name: string): void {
  const parameters = handlerOf(definition, 'commands', name).length - 1
  if (parameters <= (definition.commandSchemas.get(name)?.length ?? 0)) return
  const line = `schemas: { ${name}: [${Array(parameters).fill('z.…').join(', ')}] }`
  throw missingSchema(`the command ${formatArgument(name)} of ${definition.type}`, `${line} next to its commands`)
}

export function expectWorkflowExposure(workflow: WorkflowDefinition, options: ExposeWorkflowOptions): void {
  expectOptions(options, {
    operations: NAMES,
    signals: NAMES,
    updates: NAMES,
    published: NAMES,
    authorize: 'a string or a function or undefined',
    sharedWith: 'a string or a function or undefined',
    authorizeId: 'a function or undefined',
    labels: 'a function or undefined',
    priority: 'a number or undefined',
    reuseId: 'a string or undefined',
  })
  expectPriority(options.priority)
  expectIdReuse(options.reuseId)
  const unknown = operationsOf(options).find((name) => !Object.hasOwn(RUN_PERMISSIONS, name))
  if (unknown !== undefined) throw invalidArgument('an operation', unknown, Object.keys(RUN_PERMISSIONS).join(', '))
  expectDeclaredNames(workflow, options)
  expectRunSchemas(workflow, options)
  expectRunRules(`expose(${workflow.type})`, options)
}

function expectDeclaredNames({ type, runSchemas }: WorkflowDefinition, options: ExposeWorkflowOptions): void {
  for (const kind of ['signals', 'updates', 'published'] as const) {
    const declared = [...runSchemas[kind].keys()]
    for (const name of options[kind] ?? []) {
      expectName('an exposed name', name)
      if (declared.length > 0 && !declared.includes(name))
        throw invalidArgument(`a name in ${kind}`, name, `one that ${type} declares: ${declared.join(', ')}`)
    }
  }
}

function expectRunSchemas({ type, runSchemas, takesInput }: WorkflowDefinition, options: ExposeWorkflowOptions): void {
  if (operationsOf(options).includes('start') && takesInput && runSchemas.input === undefined)
    throw missingSchema(`the start of ${type}`, 'input: z.… to its options')
  const signal = options.signals?.find((name) => !runSchemas.signals.has(name))
  if (signal !== undefined) {
    const advice = `signals: { ${signal}: z.… } to its options, with z.undefined() if the signal has no data`
    throw missingSchema(`the signal ${formatArgument(signal)} of ${type}`, advice)
  }
  const update = options.updates?.find((name) => !runSchemas.updates.has(name))
  if (update !== undefined) {
    const advice = `updates: { ${update}: { input: z.… } } to its options, without input if the update has no data`
    throw missingSchema(`the update ${formatArgument(update)} of ${type}`, advice)
  }
}

function expectRunRules(what: string, options: ExposeWorkflowOptions): void {
  const { authorize, sharedWith, authorizeId } = options
  const operations = operationsOf(options)
  expectRule(what, 'authorize', authorize, '({ caller }) => caller !== null')
  const example = "({ caller }) => caller === 'admin'"
  if (sharedWith !== undefined) expectRule(what, 'sharedWith', sharedWith, example)
  else if (operations.includes('list')) expectRule(`the list of all runs in ${what}`, 'sharedWith', undefined, example)
  if (authorizeId !== undefined && !operations.includes('start'))
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `${what} has authorizeId, but not the operation start; remove or add it`,
    )
}

/**
 * Refuses operations such as `restart`, which only users of the cluster may perform, in an app with `authenticate`. All
 * callers of such an app are its visitors, even if a proxy with a certificate of the cluster forwards them.
 */
export function expectNoOperatorOperation(type: string, options: ExposeWorkflowOptions): void {
  const operation = operationsOf(options).find((each) => OPERATOR_OPERATIONS.includes(each))
  if (operation === undefined) return
  const problem = `the operation ${operation} of ${type} is only for users of the cluster, but authenticate admits visitors`
  const advice = 'remove it from operations, and use the CLI, the console or a gateway without authenticate'
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
}

function missingSchema(what: string, addition: string): HoldfastError {
  const problem = `${what} can't be exposed, because what clients send has no schema`
  return new HoldfastError('INVALID_ARGUMENT', `${problem}; add ${addition}`)
}
