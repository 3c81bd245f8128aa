/**
 * The types of what callers send to a run. Where a schema has a default or a transform, they differ from the parsed
 * values that the workflow receives.
 *
 * For example, with `z.string().transform(Number)` the accepted type is `string`, and the parsed type is `number`. A
 * type parameter is `unknown` if there is no schema to infer it from, which `unknown extends T` detects.
 */
import type { Accepting, Schema } from '../../../../common/base/schema.js'

/**
 * Lets the compiler infer what the schema in the option `input` accepts.
 * @inline
 */
export interface AcceptedInput<Input> {
  /** The schema of the input. */
  readonly input?: Accepting<Input>
}

/**
 * Lets the compiler infer what the schemas in the options `input` and `signals` accept.
 * @inline
 */
export interface AcceptedValues<Input, Signals> extends AcceptedInput<Input> {
  /** The schemas of the signals. */
  readonly signals?: { readonly [Name in keyof Signals]: Accepting<Signals[Name]> }
}

/**
 * The part of a workflow that tells the compiler what its schemas produce, which is what the rules of `expose` see.
 * `InputSchema` is the type of the option `input`, and `unknown` without one.
 */
export interface WithParsedTypes<Input = unknown, Signals = unknown, InputSchema = unknown> {
  /** Carries the types for the compiler. It does not exist at run time. @diagnostic */
  readonly parsedTypes?: {
    readonly input: Input
    readonly signals: Signals
    readonly hasInputSchema: unknown extends InputSchema ? false : true
  }
}

/**
 * What a caller sends. Without a schema, or with one that accepts anything, that is the parsed type.
 * The `infer` keeps the compiler from guessing `Accepted` from the place where the definition is used.
 * @inline
 */
export type Sent<Accepted, Parsed> = unknown extends Accepted ? Parsed : Accepted extends infer T ? T : never

/**
 * The data that a caller sends with each signal.
 * @inline
 */
export type SentSignals<Accepted, Parsed> = unknown extends Accepted
  ? Parsed
  : { [Name in keyof Parsed]: Sent<Accepted[Name & keyof Accepted], Parsed[Name]> }

/**
 * What a caller gets: the result as the schema in the option `output` has parsed it, if there is one.
 * @inline
 */
export type Returned<OutputSchema, Result> = [OutputSchema] extends [Schema<infer Parsed>]
  ? unknown extends Parsed
    ? Result
    : Parsed
  : Result

/**
 * The arguments after the name of a signal or an update. The data is optional only if its schema accepts undefined.
 * @inline
 */
export type DataArguments<Data, Rest extends unknown[] = []> = undefined extends Data
  ? [data?: Data, ...Rest]
  : [data: Data, ...Rest]

/**
 * The data of a signal, as a field. It is optional only if its schema accepts undefined.
 * @inline
 */
export type DataField<Data> = undefined extends Data ? { readonly data?: Data } : { readonly data: Data }
