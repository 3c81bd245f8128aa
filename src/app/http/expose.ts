import { expectNoExtraArguments, invalidArgument, ONE_OPTIONS_OBJECT } from '../../common/base/arguments.js'
import { definitionOf } from '../model/entity/definition.js'
import type { Entity } from '../model/entity/types.js'
import type { Workflow } from '../model/workflow/api/types.js'
import { workflowOf } from '../model/workflow/definitions/definition.js'
import type { ExposedEntityParts, ExposeEntityOptions, ExposeWorkflowOptions } from './expose-options.js'
import { expectEntityExposure, expectWorkflowExposure } from './exposure-checks.js'
import type { AccessOf, ApiOf, Listed, Mistakes, NamesOf, StartAccessOf } from './exposure-types.js'
import type { RunOperation } from './rules.js'

/** The options of {@link expose}, in a form from which the compiler infers what they list. */
type ExposeOptions<
  Target,
  Command extends string,
  View extends string,
  LiveView extends string,
  HasInput extends boolean,
  Operation extends RunOperation,
  Signal extends string,
  Update extends string,
  Published extends string,
  Option extends string,
  // A rule whose parameter is annotated must not widen what is listed. TypeScript 6 sees through one `NoInfer` around all.
  Parts extends Listed = Listed<
    NoInfer<Command>,
    NoInfer<View>,
    NoInfer<LiveView>,
    NoInfer<HasInput>,
    NoInfer<Operation>,
    NoInfer<Signal>,
    NoInfer<Update>,
    NoInfer<Published>,
    NoInfer<Option>
  >,
> = ExposedEntityParts<Command, View, LiveView, HasInput> &
  ExposeWorkflowOptions<Signal, Operation, Update, Published, AccessOf<Target, Parts>, StartAccessOf<Target>> & {
    readonly [Name in Option]?: unknown
  } & { readonly [Advice in Mistakes<Target, Parts>]: never }

/** An item of the `expose` option, as returned by {@link expose}. */
export interface Exposure<Api = unknown> extends ExposeEntityOptions, ExposeWorkflowOptions {
  /** The entity type, workflow or function. */
  readonly definition: Entity | Workflow
  /** Carries the types of what is exposed, for the browser client. It does not exist at run time. @diagnostic */
  readonly api?: Api
}

/**
 * Serves parts of an entity type, workflow or function over HTTP and sockets, and says who may use them. Whatever is not
 * listed cannot be reached, and clients can send only what has a schema. If you list no part of a workflow, clients can
 * start runs and read the results of their own. The options are {@link ExposeEntityOptions} or {@link ExposeWorkflowOptions}.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if `authorize` is missing, a listed part does not exist, or what it takes has no
 * schema. The message says what to add.
 * @example
 * ```ts
 * expose(Counter, { commands: ['add'], views: ['count'], authorize: ({ caller, id }) => caller === id })
 * expose(fn('now', () => Date.now()), { authorize: 'everybody' })
 * ```
 */
// With one overload for entities and one for workflows, the compiler would explain every mistake in terms of the last one.
export function expose<
  Target extends Entity | Workflow,
  Command extends NamesOf<Target, 'commands'> = never,
  View extends NamesOf<Target, 'views'> = never,
  LiveView extends NamesOf<Target, 'liveViews'> = never,
  HasInput extends boolean = false,
  Operation extends RunOperation = never,
  Signal extends NamesOf<Target, 'signals'> = never,
  Update extends NamesOf<Target, 'updates'> = never,
  Published extends NamesOf<Target, 'published'> = never,
  Option extends keyof ExposeEntityOptions | keyof ExposeWorkflowOptions = never,
>(
  target: Target,
  options: ExposeOptions<Target, Command, View, LiveView, HasInput, Operation, Signal, Update, Published, Option>,
): Exposure<ApiOf<Target, Listed<Command, View, LiveView, HasInput, Operation, Signal, Update, Published, Option>>>
export function expose(target: Entity | Workflow, given: object = {}, ...extra: unknown[]): Exposure {
  expectNoExtraArguments('expose', extra, ONE_OPTIONS_OBJECT)
  const definition = definitionOf(target, 'the first argument of expose')
  const options = given as Omit<Exposure, 'definition' | 'api'>
  if (definition.category === 'workflow') expectWorkflowExposure(workflowOf(definition), options)
  else if (definition.category === 'entity') expectEntityExposure(definition, options)
  else throw invalidArgument('the first argument of expose', definition.type, 'an entity type, workflow or function')
  return { ...options, definition: target }
}
