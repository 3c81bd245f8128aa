import { beforeAll, describe, expect, it } from 'vitest'
import { COMPILERS, compile, errorsIn } from './compilers.js'
import { programWith, SAMPLES } from './recursive.js'

const PRELUDE = `import type { Immutable } from 'holdfast/app'
  import type { IndexRow } from '../src/app/model/entity/indexes/types.js'
  type Json = string | number | Json[] | { [key: string]: Json }
  type Box = { n: number }
  type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false`

const SHAPES = [
  ['Immutable<Box[]>', 'readonly { readonly n: number }[]'],
  ['Immutable<[]>', 'readonly []'],
  ['Immutable<[string, Box]>', 'readonly [string, { readonly n: number }]'],
  ['Immutable<[string?]>', 'readonly [string?]'],
  ['Immutable<[string, ...Box[]]>', 'readonly [string, ...{ readonly n: number }[]]'],
  ['Immutable<[...number[], string]>', 'readonly [...number[], string]'],
  ['Immutable<[[number, Box[]]]>', 'readonly [readonly [number, readonly { readonly n: number }[]]]'],
  ['Immutable<[number, number][]>', 'readonly (readonly [number, number])[]'],
  ['Extract<Immutable<Json>, readonly unknown[]>', 'readonly Immutable<Json>[]'],
  ["IndexRow<{ meta: Json }, { on: []; include: ['meta.a.b'] }>['meta.a.b']", 'Json | undefined'],
] as const

/** Functions that compile with 0.7.0, and so must go on compiling. */
const STABLE = [
  '(x: Immutable<any>): Box => x',
  '<T>(x: Immutable<T[]>): Immutable<T> => x[0]',
  '<T>(x: Immutable<[T]>): Immutable<T> => x[0]',
  '<T>(x: Immutable<[T, string]>): Immutable<T> => x[0]',
  '<T>(x: Immutable<[T, 1, 2, 3]>): Immutable<T> => x[0]',
  '<T>(x: Immutable<[T, string?]>): Immutable<T> => x[0]',
  '<T>(x: Immutable<T>): Immutable<[T, ...T[]]> => [x]',
  '<T extends Box[]>(x: Immutable<T>): number => x[0].n',
  '<T extends [Box, string]>(x: Immutable<T>): number => x[0].n',
  '<T extends unknown[]>(x: Immutable<[string, ...T]>): string => x[0]',
  "(x: Immutable<[number, number] & { unit: 'm' }>): 'm' => x.unit",
  '(x: Immutable<number[] & { unit?: string }>): string | undefined => x.unit',
]

const CASES = [
  ...STABLE.map((code) => ({ title: `${code} compiles`, program: `${PRELUDE}\nexport const f = ${code}` })),
  ...Object.entries(SAMPLES).map(([name, sample]) => ({
    title: `every part of the API accepts ${name}`,
    program: programWith(sample),
  })),
  ...SHAPES.map(([type, expected]) => ({
    title: `${type} is ${expected}`,
    program: `${PRELUDE}\nexport const isSame: Same<${type}, ${expected}> = true`,
  })),
  {
    title: 'generic code can read the items of a read-only array and tuple',
    program: `${PRELUDE}
      export const items = <T>(state: Immutable<{ list: T[] }>): Immutable<T>[] => [...state.list]
      export const first = <T>(pair: Immutable<[T, string]>): Immutable<T> => pair[0]`,
  },
  {
    title: 'generic code can pass on read-only arguments, as with 0.7.0',
    program: `import type { EntityContext, Immutable } from 'holdfast/app'
      import type { RemoteEntity } from 'holdfast/browser'
      type Handlers<Args extends unknown[]> = { add(first: never, ...args: Args): void }
      export const emit = <Args extends unknown[]>(ctx: EntityContext<object, Handlers<Args>>, args: Immutable<Args>) =>
        ctx.emit('add', ...args)
      export const call = <Args extends unknown[]>(remote: RemoteEntity<Handlers<Args>, object>, args: Immutable<Args>) =>
        remote.add(...args)`,
  },
].map((each, at) => ({ ...each, file: `case-${at}.ts` }))

describe.each(COMPILERS)('with $compiler', ({ tsc }) => {
  let errors: string[]

  beforeAll(() => {
    errors = errorsIn(compile(tsc, Object.fromEntries(CASES.map(({ file, program }) => [file, program]))))
  }, 120_000)

  it.for(CASES.map(({ title, file }) => [title, file] as const))('%s', ([, file]) => {
    expect(errors.filter((error) => error.startsWith(file) || !error.startsWith('case-'))).toEqual([])
  })
})
