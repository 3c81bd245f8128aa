import { expect, it } from 'vitest'
import { COMPILERS, compile } from './compilers.js'
import { largeApp } from './large-app.js'

/** Counts the types that the compiler instantiates. Unlike its time, that is the same in every run. */
function instantiations({ compiler, tsc }: (typeof COMPILERS)[number], size: number): number {
  // Each thread of TypeScript 7 would instantiate the types again.
  const threads = compiler === 'TypeScript 7' ? ['--singleThreaded'] : []
  const output = compile(tsc, largeApp(size), ['--extendedDiagnostics', ...threads])
  expect(output).not.toContain('error')
  return Number(/^Instantiations: +(\d+)/m.exec(output)![1])
}

it.each(COMPILERS)('$compiler needs work in proportion to the size of an app to check its page', (compiler) => {
  // Part of the work is the same for any size, so linear growth stays below the factor of the sizes.
  expect(instantiations(compiler, 30)).toBeLessThan(6 * instantiations(compiler, 5))
})

it.each(COMPILERS)('$compiler finds the types of a page however the client is used', ({ tsc }) => {
  const page = `import type { ApiOf, Client, RemoteRun } from 'holdfast/browser'
    import type config from './app.js'
    declare const client: Client<typeof config>

    const { entity } = client
    export const detached: Promise<number> = entity('entity0', 'a').reset0()
    export const moved: Promise<number> = ({ entity }).entity('entity0', 'a').reset0()
    export const annotated: RemoteRun<ApiOf<typeof config>, 'workflow1'> = client.getRun('workflow1', 'a')
    export declare const instantiated: ReturnType<typeof client.entity<'entity1'>>
    export const reply: Promise<number> = instantiated.reset1()

    const handleOf = <Type extends 'entity0' | 'entity1'>(type: Type) => client.entity(type, 'a')
    export const generic: Promise<number> = handleOf('entity1').reset1()
    // @ts-expect-error The command belongs to the other entity type.
    handleOf('entity1').reset0()`
  expect(compile(tsc, { ...largeApp(2), 'page.ts': page })).toBe('')
})
