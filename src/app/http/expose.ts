import {
  expectNoExtraArguments,
  expectOptions,
  invalidArgument,
  ONE_OPTIONS_OBJECT,
} from '../../common/base/arguments.js'
import { definitionOf, type EntityDefinition, expectName, handlerOf } from '../model/entity/definition.js'
import { liveViewOf } from '../model/entity/live/definition.js'
import type { Entity, LiveTypes } from '../model/entity/types.js'
import { expectExposable } from '../model/entity/view.js'
import { expectPriority } from '../model/limit/priority.js'
import type { Priority } from '../model/limit/types.js'
import { expectIdReuse } from '../model/workflow/api/start-options.js'
import type { IdReuse, Labels, SentUpdatePart, UpdatePart, Workflow } from '../model/workflow/api/types.js'
import { workflowOf } from '../model/workflow/definitions/definition.js'

/** What an HTTP client can be allowed to do with runs. Most are named after the method of `Run` that they call. */
export type RunOperation =
  | 'start'
  | 'result'
  | 'output'
  | 'list'
  | 'graph'
  | 'history'
  | 'journal'
  | 'cancel'
  | 'terminate'
  | 'retry'
  | 'override'
  | 'complete'
  | 'restart'

/** The permission that each operation requires at the gateway of a cluster with TLS. */
export const RUN_PERMISSIONS = {
  start: 'call',
  result: 'view',
  output: 'view',
  list: 'inspect',
  graph: 'inspect',
  history: 'inspect',
  journal: 'inspect',
  cancel: 'repair',
  terminate: 'repair',
  retry: 'repair',
  override: 'repair',
  complete: 'repair',
  restart: 'repair',
} as const satisfies Record<RunOperation, string>

/** What an HTTP client is about to do, as passed to `authorize`. */
export interface HttpAccess {
  /** The name that `authenticate` returned, or null for an anonymous client. */
  readonly caller: string | null
  /** The client's IP address, after any `trustedProxies`. It is null if your own server does not tell it. */
  readonly address: string | null
  /** The id of the entity or run. It is empty for `list`. */
  readonly id: string
  /** Whether `id` is that of a run which this caller is starting or owns. False if the caller is anonymous. */
  readonly isOwner: boolean
  /**
   * The kind of request. A live view counts as a `view`, `input` covers all the values of a caller's input, and `published`
   * both a query and a watch. A start with a signal is authorized twice, as a `signal` and as a `start`.
   */
  readonly operation: 'command' | 'view' | 'input' | 'signal' | 'update' | 'published' | RunOperation
  /** The name of the command, view, list, signal, update or published value. */
  readonly name?: string | undefined
  /** The question that a signal answers. */
  readonly question?: string | undefined
  /**
   * The validated input: the array of arguments of a command, view or list, a run's input, the data of a signal or update, or
   * the labels by which runs are listed.
   */
  readonly input?: unknown
}

/** The options of {@link expose} that entities and workflows share. */
export interface ExposeOptions {
  /**
   * Decides whether a request may proceed. Any result but `true` responds with 403.
   * @defaultValue every client that `authenticate` accepts may use every id, except those of runs that another caller
   * owns
   */
  readonly authorize?: ((access: HttpAccess) => boolean | Promise<boolean>) | undefined
}

/** The parts of an entity type to serve. By default, none is served. */
export interface ExposeEntityOptions<
  Command extends string = string,
  View extends string = string,
  LiveView extends string = string,
  HasInput extends boolean = boolean,
> extends ExposeOptions {
  /** Served as `POST /type/id/command`. */
  readonly commands?: readonly Command[] | undefined
  /** Served as `GET /type/id/view`. */
  readonly views?: readonly View[] | undefined
  /** The live views that sockets may watch, and whether named callers may set inputs. */
  readonly live?:
    | { readonly views?: readonly LiveView[] | undefined; readonly input?: HasInput | undefined }
    | undefined
}

/** The parts of a workflow or function to serve, under `/-/runs/name`. */
export interface ExposeWorkflowOptions<
  Signal extends string = string,
  Operation extends RunOperation = RunOperation,
  Update extends string = string,
  Published extends string = string,
> extends ExposeOptions {
  /**
   * What clients may do with runs. In an app with `authenticate`, `list`, `override`, `complete` and `restart` need
   * `authorize`, and so does access to a run that your own code has started without an `owner`.
   * @defaultValue none if you list `signals`, `updates` or `published`, and otherwise `['start', 'result']`
   */
  readonly operations?: readonly Operation[] | undefined
  /**
   * The signals that clients may send. If `operations` has `start`, they may also send one together with a start.
   * @defaultValue none
   */
  readonly signals?: readonly Signal[] | undefined
  /**
   * The updates that clients may send. They get the handler's answer, or its `RejectedError`.
   * @defaultValue none
   */
  readonly updates?: readonly Update[] | undefined
  /**
   * The values of `ctx.publish` that clients may query and watch.
   * @defaultValue none
   */
  readonly published?: readonly Published[] | undefined
  /**
   * Whether a client that starts an id of its own again replaces the run that has ended. Clients cannot choose it. A
   * `PUT` is then safe to repeat only with an `Idempotency-Key`.
   * @defaultValue `'never'`
   */
  readonly reuseId?: IdReuse | undefined
  /**
   * The priority of the runs that clients start. Clients cannot choose it, and their fairness key is their name.
   * @defaultValue 3
   */
  readonly priority?: Priority | undefined
  /**
   * Returns the labels of a run that a client starts, once `authorize` has accepted its id and input. Clients cannot pass
   * labels. If this throws, or a value is missing, no run starts.
   * @defaultValue no labels
   */
  readonly labels?: ((start: Pick<HttpAccess, 'caller' | 'id' | 'input'>) => Labels | Promise<Labels>) | undefined
}

/** An item of the `expose` option, as returned by {@link expose}. */
export interface Exposure<Api = unknown> extends ExposeEntityOptions, ExposeWorkflowOptions {
  /** The entity type, workflow or function. */
  readonly definition: Entity
  /** Carries the types of what is exposed, for the browser client. It does not exist at run time. */
  readonly api?: Api
}

/**
 * Selects commands and views to serve over HTTP. Whatever is not selected cannot be reached. A view takes only the
 * arguments that the entity's `schemas` declare.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if there is no such command or view, or a view has a parameter without a schema.
 * @example
 * ```ts
 * expose(Counter, { commands: ['add'], views: ['count'], authorize: ({ caller, id }) => caller === id })
 * ```
 */
export function expose<
  S,
  E,
  C,
  V,
  L,
  Type extends string,
  Command extends keyof C & string = never,
  View extends keyof V & string = never,
  LiveView extends keyof (L & LiveTypes)['views'] & string = never,
  HasInput extends boolean = false,
>(
  entity: Entity<S, E, C, V, L> & { readonly type: Type; readonly signature?: never },
  options: ExposeEntityOptions<Command, View, LiveView, HasInput>,
): Exposure<{
  entity: Type
  commands: Pick<C, Command>
  views: Pick<V, View>
  liveViews: Pick<(L & LiveTypes)['views'], LiveView>
  liveInput: true extends HasInput ? { value: (L & LiveTypes)['input'] } : object
}>
/** Serves a workflow or function over HTTP. If you list none of its parts, clients can start runs and read their results. */
export function expose<
  Target extends Workflow<never, unknown, unknown, unknown, unknown>,
  Signal extends keyof NonNullable<Target['signalTypes']> & string = never,
  Operation extends RunOperation = never,
  Update extends keyof NonNullable<Target['updateTypes']> & string = never,
  Published extends keyof NonNullable<Target['publishedTypes']> & string = never,
>(
  workflow: Target,
  options?: ExposeWorkflowOptions<Signal, Operation, Update, Published>,
): Exposure<{
  workflow: Target['type']
  input: Parameters<NonNullable<Target['signature']>>[0]
  result: ReturnType<NonNullable<Target['signature']>>
  signals: Pick<NonNullable<Target['signalTypes']>, Signal>
  updates: {
    [Name in Update]: {
      input: SentUpdatePart<NonNullable<Target['updateTypes']>[Name], 'input'>
      output: UpdatePart<NonNullable<Target['updateTypes']>[Name], 'output'>
    }
  }
  /** A page reads these like views without parameters. */
  published: { [Name in Published]: (state: never) => NonNullable<Target['publishedTypes']>[Name] }
  operations: Record<[Operation | Signal | Update | Published] extends [never] ? 'start' | 'result' : Operation, true>
}>
export function expose(
  target: Entity,
  options: Omit<Exposure, 'definition' | 'api'> = {},
  ...extra: unknown[]
): Exposure {
  expectNoExtraArguments('expose', extra, ONE_OPTIONS_OBJECT)
  const definition = definitionOf(target, 'the first argument of expose')
  const [names, authorize] = ['an array of strings or undefined', 'a function or undefined'] as const
  const { commands = [], views = [], operations = [] } = options
  if (definition.category === 'workflow') expectWorkflowExposure(definition, options)
  else if (definition.category === 'entity')
    expectOptions(options, { commands: names, views: names, live: 'an object or undefined', authorize })
  else throw invalidArgument('the first argument of expose', definition.type, 'an entity type, workflow or function')
  expectLiveExposure(definition, options.live)
  if (definition.category === 'entity' && commands.length + views.length + (options.live?.views?.length ?? 0) === 0)
    throw invalidArgument(`the exposure of ${definition.type}`, options, 'a list of commands or views to serve')
  for (const name of commands) handlerOf(definition, 'commands', name)
  for (const name of views) expectExposable(definition.type, handlerOf(definition, 'views', name), 'schemas')
  for (const name of [...commands, ...views]) expectName('an exposed name', name)
  const unknown = operations.find((name) => !Object.hasOwn(RUN_PERMISSIONS, name))
  if (unknown !== undefined) throw invalidArgument('an operation', unknown, Object.keys(RUN_PERMISSIONS).join(', '))
  return { ...options, definition }
}

function expectWorkflowExposure(definition: EntityDefinition, options: ExposeWorkflowOptions): void {
  const names = 'an array of strings or undefined'
  expectOptions(options, {
    operations: names,
    signals: names,
    updates: names,
    published: names,
    authorize: 'a function or undefined',
    labels: 'a function or undefined',
    priority: 'a number or undefined',
    reuseId: 'a string or undefined',
  })
  expectPriority(options.priority)
  expectIdReuse(options.reuseId)
  for (const kind of ['signals', 'updates', 'published'] as const) {
    const declared = [...workflowOf(definition).runSchemas[kind].keys()]
    for (const name of options[kind] ?? []) {
      expectName('an exposed name', name)
      if (declared.length > 0 && !declared.includes(name))
        throw invalidArgument(`a name in ${kind}`, name, `one that ${definition.type} declares: ${declared.join(', ')}`)
    }
  }
}

/** Whoever lists only a published value does not mean to let clients start runs too (decision 0171). */
export function operationsOf({ operations, signals, updates, published }: Exposure): readonly RunOperation[] {
  if (operations !== undefined) return operations
  const listsParts = [signals, updates, published].some((names) => names !== undefined)
  return listsParts ? [] : ['start', 'result']
}

/** With these, a visitor could see everybody's runs, or declare the payment step of their own run completed. */
const OPERATOR_OPERATIONS: readonly RunOperation[] = ['list', 'override', 'complete', 'restart']

/** Visitors need no permission of the cluster, so a hook must guard what the ownership of runs does not. */
export function expectSafeForVisitors(exposure: Exposure): void {
  const { category, type } = definitionOf(exposure.definition)
  if (category !== 'workflow' || exposure.authorize !== undefined) return
  const operation = operationsOf(exposure).find((each) => OPERATOR_OPERATIONS.includes(each))
  if (operation === undefined) return
  const expected = `a function that decides who may use the operation ${operation}, which every visitor could otherwise`
  throw invalidArgument(`the option authorize of ${type}`, undefined, expected)
}

function expectLiveExposure(definition: EntityDefinition, live: Exposure['live'] = {}): void {
  expectOptions(live, { views: 'an array of strings or undefined', input: 'true or false or undefined' })
  for (const name of live.views ?? []) {
    expectExposable(definition.type, liveViewOf(definition, name), 'live.schemas')
    expectName('an exposed name', name)
  }
  if (live.input && definition.live?.input === undefined)
    throw invalidArgument('live.input', true, `false, because ${definition.type} has no schema as live.input`)
}
