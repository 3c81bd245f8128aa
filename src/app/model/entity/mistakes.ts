/** The constraints with which the compiler refuses what `entity()` or a host would refuse. See compile-checks.ts. */
import type { AnyObject, IfAsync, Without } from './compile-checks.js'

/**
 * The options of an entity type or a workflow, if their functions are synchronous and no command has a `Reserved` name.
 * The compiler evaluates the type of a property only when it needs it, so TypeScript 7 can postpone these checks.
 */
export type ValidOptions<Options extends AnyObject, Reserved extends string = never> = AnyObject & {
  readonly [Name in keyof Options & CheckedOption]?:
    | Without<Options[Name], MistakesIn<Options[Name], Name, Reserved>>
    | undefined
}

/** The options that have functions, which must all be synchronous. */
type CheckedOption =
  'initialState' | 'events' | 'migrations' | 'commands' | 'timers' | 'views' | 'onRejected' | 'presence' | 'live'

/** The advice for each mistake in the `Value` of the option `Name`. */
type MistakesIn<Value, Name extends string, Reserved extends string> =
  | AsyncIn<Value, Name>
  | (Name extends 'commands' ? `rename the command ${Extract<keyof Value, Reserved>}, whose name is reserved` : never)

/** The advice for each asynchronous function in `Value`, at any depth. Schemas have such functions for their own use. */
type AsyncIn<Value, Path extends string> = Path extends 'live.input' | 'live.schemas'
  ? never
  : Value extends (...args: never) => void
    ? IfAsync<Value, `remove async from ${Path}: wait in a step or in the caller, and pass in the result`>
    : Value extends object
      ? { [Name in keyof Value & (string | number)]: AsyncIn<Value[Name], `${Path}.${Name}`> }[keyof Value &
          (string | number)]
      : never
