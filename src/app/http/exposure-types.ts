/**
 * The types behind `expose(target, options)`. `Target` is the entity type or workflow, and `Parts` is what the options
 * list. From these, the compiler derives:
 * - `AccessOf`: the requests that a rule such as `authorize` can be asked about.
 * - `Mistakes`: a compile error for each missing schema or misplaced option.
 * - `ApiOf`: what the browser client may call.
 *
 * A definition carries its types in fields that exist only for the compiler, such as `types` and `signature`.
 */
import type { Arguments } from '../model/entity/types.js'
import type { SentUpdatePart, UpdatePart } from '../model/workflow/api/types.js'
import type { HttpAccess, RunOperation } from './rules.js'

/** What the options of an exposure list. `Option` has the names of the options themselves. */
export interface Listed<
  Command extends string = string,
  View extends string = string,
  LiveView extends string = string,
  HasInput extends boolean = boolean,
  Operation extends RunOperation = RunOperation,
  Signal extends string = string,
  Update extends string = string,
  Published extends string = string,
  Option extends string = string,
> {
  readonly commands: Command
  readonly views: View
  readonly liveViews: LiveView
  readonly hasInput: HasInput
  readonly operations: [Operation | Signal | Update | Published] extends [never] ? 'start' | 'result' : Operation
  readonly signals: Signal
  readonly updates: Update
  readonly published: Published
  readonly options: Option
}

/** A field that carries types for the compiler, or `Otherwise` if `Target` does not have it. */
type Field<Target, Name, Otherwise = unknown> = Name extends keyof Target ? Required<Target>[Name] : Otherwise

type IfWorkflow<Target, Then, Else> = 'signalTypes' extends keyof Target ? Then : Else

/** The parts that can be exposed, by kind and name. */
interface PartsOf<Target> {
  readonly commands: Field<Field<Target, 'types'>, 'commands'>
  readonly views: Field<Field<Target, 'types'>, 'views'>
  readonly liveViews: Field<Field<Field<Target, 'types'>, 'live'>, 'views'>
  readonly signals: Field<Target, 'signalTypes'>
  readonly updates: Field<Target, 'updateTypes'>
  readonly published: Field<Target, 'publishedTypes'>
}

export type NamesOf<Target, Kind extends keyof PartsOf<Target>> = keyof PartsOf<Target>[Kind] & string

/** One kind of request, as a rule sees it. */
export interface AccessTo<Operation extends HttpAccess['operation'], Name extends string | undefined, Input>
  extends HttpAccess {
  /** The kind of request. */
  readonly operation: Operation
  /** The name of the command, view, list, signal, update or published value. */
  readonly name: Name
  /** The input, as its schemas have parsed it. */
  readonly input: Input
}

/** The union of the requests that an exposure serves. */
export type AccessOf<Target, Parts extends Listed> = IfWorkflow<
  Target,
  | OperationAccess<Target, Parts['operations']>
  | SignalAccess<Field<Field<Target, 'parsedTypes'>, 'signals'>, Parts['signals']>
  | UpdateAccess<PartsOf<Target>['updates'], Parts['updates']>
  | PublishedAccess<Parts['published']>,
  | HandlerAccess<'command', PartsOf<Target>['commands'], Parts['commands']>
  | HandlerAccess<'view', PartsOf<Target>['views'], Parts['views']>
  | HandlerAccess<'view', PartsOf<Target>['liveViews'], Parts['liveViews']>
  | (true extends Parts['hasInput'] ? AccessTo<'input', undefined, undefined> : never)
>

export type StartAccessOf<Target> = OperationAccess<Target, 'start'>

type HandlerAccess<Operation extends 'command' | 'view', Handlers, Names> = Names extends string
  ? AccessTo<Operation, Names, Readonly<Arguments<Field<Handlers, Names>>>>
  : never

type OperationAccess<Target, Operation> = Operation extends 'start'
  ? AccessTo<Operation, undefined, Field<Field<Target, 'parsedTypes'>, 'input'>>
  : Operation extends 'result' | 'output' | 'describe' | 'history' | 'journal'
    ? AccessTo<Operation, undefined, undefined>
    : Operation extends RunOperation
      ? AccessTo<Operation, undefined, Readonly<Record<string, unknown>>>
      : never

type SignalAccess<Signals, Names> = Names extends string ? AccessTo<'signal', Names, Field<Signals, Names>> : never

type UpdateAccess<Updates, Names> = Names extends string
  ? AccessTo<'update', Names, IfTakesData<Field<Updates, Names>, UpdatePart<Field<Updates, Names>, 'input'>>>
  : never

type PublishedAccess<Names> = Names extends string ? AccessTo<'published', Names, undefined> : never

/** An update without a schema for its input takes no data. */
type IfTakesData<Update, Data> = 'input' extends keyof Update ? Data : undefined

/**
 * The advice for each mistake in an exposure. The options must have a property with that name, so the compiler's error
 * quotes it. A definition whose type is annotated does not tell which schemas it has, and is checked only at run time.
 */
export type Mistakes<Target, Parts extends Listed> = IfWorkflow<
  Target,
  RunMistakes<Target, Parts>,
  EntityMistakes<Target, Parts>
>

type EntityOption = 'commands' | 'views' | 'live'

type EntityMistakes<Target, Parts extends Listed, Checked = Field<Target, 'schemaNames'>> =
  | `add schemas: { ${
      | Unchecked<PartsOf<Target>['commands'], Parts['commands'], Field<Checked, 'durable'>>
      | Unchecked<PartsOf<Target>['views'], Parts['views'], Field<Checked, 'durable'>>}: [...] } to the entity`
  | `add schemas: { ${Unchecked<PartsOf<Target>['liveViews'], Parts['liveViews'], Field<Checked, 'live'>>}: [...] } to live`
  | `remove ${Exclude<Parts['options'], EntityOption | 'authorize'>}, which only a workflow takes`

/**
 * The commands or views in `Names` that have parameters but no schemas. `Checked` has the names that do have schemas.
 */
type Unchecked<Handlers, Names, Checked> = Names extends Checked
  ? never
  : Names extends string
    ? Arguments<Field<Handlers, Names>> extends readonly []
      ? never
      : Names
    : never

type RunMistakes<Target, Parts extends Listed> =
  | ('start' extends Parts['operations'] ? InputMistake<Field<Target, 'parsedTypes'>> : never)
  | IfUndeclared<PartsOf<Target>['signals'], `add signals: { ${Parts['signals']}: schema } to the workflow`>
  | IfUndeclared<PartsOf<Target>['updates'], `add updates: { ${Parts['updates']}: { input: schema } } to the workflow`>
  | `remove ${Extract<Parts['options'], EntityOption>}, which only an entity takes`

/** The input of a workflow whose function has no parameter for it. */
type NoInput = ReturnType<() => void>

type InputMistake<Parsed> = Parsed extends { readonly hasInputSchema: false; readonly input: infer Input }
  ? [Input] extends [NoInput]
    ? never
    : 'add input: schema to the workflow'
  : never

type IfUndeclared<Declared, Advice> = string extends keyof Declared ? Advice : never

/** What an exposure offers to the browser client. */
export type ApiOf<Target, Parts extends Listed> = IfWorkflow<Target, RunApi<Target, Parts>, EntityApi<Target, Parts>>

type Selected<Target, Parts extends Listed, Kind extends keyof PartsOf<Target>> = {
  [Name in Parts[Kind]]: Field<PartsOf<Target>[Kind], Name>
}

// These are aliases, which the compiler expands in a user's declaration files. It could not import an interface from here.
type EntityApi<Target, Parts extends Listed> = {
  entity: Field<Target, 'type'>
  commands: Selected<Target, Parts, 'commands'>
  views: Selected<Target, Parts, 'views'>
  liveViews: Selected<Target, Parts, 'liveViews'>
  liveInput: true extends Parts['hasInput'] ? { value: Field<Field<Field<Target, 'types'>, 'live'>, 'input'> } : object
}

type RunApi<Target, Parts extends Listed> = {
  workflow: Field<Target, 'type'>
  input: Field<Target, 'signature'> extends (input: infer Input) => unknown ? Input : never
  result: Field<Target, 'signature'> extends (input: never) => infer Result ? Result : never
  signals: Selected<Target, Parts, 'signals'>
  updates: { [Name in Parts['updates']]: UpdateApi<Field<PartsOf<Target>['updates'], Name>> }
  /** A browser reads these like views without parameters. */
  published: { [Name in Parts['published']]: (state: never) => Field<PartsOf<Target>['published'], Name> }
  operations: Record<Parts['operations'], true>
  /** What a browser may pass when it starts a run. */
  startOptions: 'authorizeId' extends Parts['options'] ? { id: true } : object
}

type UpdateApi<Update> = {
  input: IfTakesData<Update, SentUpdatePart<Update, 'input'>>
  output: UpdatePart<Update, 'output'>
}
