/**
 * Lets the compiler refuse an argument with a sentence of advice. A function declares a type parameter for the argument,
 * as in `f<T extends Without<T, MistakesIn<T>> = object>(argument: Options & Checked<T>)`.
 *
 * The check is a constraint and not a part of the parameter's type, because TypeScript 7 postpones a constraint when
 * definitions refer to each other. Any other look at what their handlers return makes their types circular.
 *
 * A plain type cannot refuse an `async` handler, because each way to say "anything but a promise" also refuses
 * `unknown` and type parameters. These checks rely on how the compiler infers, so test/types runs them on TypeScript 6
 * and 7.
 */

/** Any object or function. */
// biome-ignore lint/suspicious/noExplicitAny: Interfaces and functions are not assignable to a record of `unknown`.
export type AnyObject = Record<string, any>

/**
 * Requires a property for each sentence in `Advice`, so that the compiler's error quotes it. In generic code, the compiler
 * may not know the sentences. It then accepts `T` only because the properties have the type `T[Sentence]`.
 */
export type Without<T extends AnyObject, Advice extends string> = AnyObject & { [Sentence in Advice]: T[Sentence] }

/**
 * Infers `T` from an argument. If `T` has a mistake, the compiler replaces it with its constraint, which has an index
 * signature and which the argument does not fit. Otherwise this is `unknown`, so that misspelt options are still found.
 */
export type Checked<T> = string extends keyof T ? T : unknown

/**
 * `Advice` if the function `F` can return a promise. Without the brackets, the compiler would consult the constraint of `F`.
 * That is circular if this type is a part of it, which the compiler reports or not depending on the order of the files.
 */
export type IfAsync<F, Advice> = [F] extends [(...args: never) => infer Returned] ? IfThenable<Returned, Advice> : never

/** `Advice` if a `T` can be awaited. `any` does not count. */
type IfThenable<T, Advice> = unknown extends T ? never : T extends { then(...args: never): unknown } ? Advice : never
