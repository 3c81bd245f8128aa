import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { compileFunction } from 'node:vm'
import ts from 'typescript'
import * as v from 'valibot'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { fn, graph, type Run, task, workflow } from '../../../../../src/app/index.js'
import type { Schema } from '../../../../../src/common/base/schema.js'
import { Project } from '../../../../packages/projects.js'
import { type Scenario, withHost } from '../fixtures.js'
import { type Context, PROGRAMS } from './compiled-programs.js'

/** Crashes the host after 5 s, and replaces it after 15 s. Returns each run's result, followed by its warnings. */
async function outcomesOf({ cluster, hosts, addHost }: Scenario, runs: readonly Run[], modules: object[]) {
  await cluster.clock.sleep('5s')
  hosts[0]!.crash()
  await hosts[0]!.restart()
  await cluster.clock.sleep('10s')
  await addHost(modules)
  await hosts[0]!.close()
  const outcomeOf = async (run: Run) => [
    await run.result({ timeout: '1m' }),
    ...((await run.describe()).warnings ?? []),
  ]
  return Promise.all(runs.map(outcomeOf))
}

describe('each value is what its schema gives when it is called once:', () => {
  const coupon = z
    .object({ coupon_code: z.string().optional() })
    .transform((it) => ({ coupon: it.coupon_code ?? null }))
  const cents = z.number().transform((dollars) => 100 * dollars)
  const echo = task('echo', (_, value: unknown) => value)

  it.each<[string, Schema, unknown]>([
    ['a renamed optional field', coupon, { coupon_code: 'HALF' }],
    ['a transform that keeps its type', z.array(z.object({ cents })), [{ cents: 2 }]],
    ['a transform to another type', z.string().transform((text) => new Set(text.split(','))), 'a,b'],
    ['defaults', z.object({ seats: z.number().default(1), tip: cents.prefault(3) }), { unknown: true }],
    ['coercions', z.object({ at: z.coerce.date(), n: z.coerce.number() }), { at: '2030-01-01', n: '7' }],
    ['a fallback', z.object({ isOn: z.stringbool().catch(false) }), { isOn: 'yes' }],
    [
      'a pipe of Valibot',
      v.object({
        tag: v.pipe(
          v.optional(v.string(), 'a'),
          v.transform((tag) => `#${tag}`),
        ),
      }),
      {},
    ],
  ])('%s', (_, schema, sent) => {
    const options = { shards: 1, input: schema }
    const messages = { signals: { data: schema, again: z.void() }, updates: { data: { input: schema } } }
    const modulesOf = () => [
      echo,
      fn('fn', options, (_ctx, input) => input),
      graph('graph', options, (w, input) => w.after(w.sleep('20s')).run(echo, input)),
      workflow('result', { shards: 1, output: schema }, (ctx, input: unknown) =>
        ctx.sleep('wait', '20s').then(() => input),
      ),
      workflow('rounds', { ...options, ...messages }, async (ctx, input) => {
        if (await ctx.waitForSignal('again', { timeout: '1s' })) return ctx.continueAsNew(input)
        const values = [await ctx.run(echo, input)]
        ctx.onSignal('data', (data) => values.push(data))
        ctx.onUpdate('data', (data) => void values.push(data))
        await ctx.sleep('wait', '20s')
        return values
      }),
    ]
    return withHost(modulesOf(), async (scenario) => {
      const runs = await Promise.all(['rounds', 'fn', 'graph', 'result'].map((name) => scenario.app.start(name, sent)))
      await Promise.all([runs[0]!.signal('again'), runs[0]!.signal('data', sent), runs[0]!.update('data', sent)])
      const { value } = schema['~standard'].validate(sent) as { value: unknown }
      const expected = [[value, value, value], value, value, value].map((result) => [result])
      expect(await outcomesOf(scenario, runs, modulesOf())).toEqual(expected)
    })
  })
})

describe('helpers and wrappers around ctx', () => {
  const source = readFileSync('test/app/runtime/workflows/idioms/compiled-programs.ts', 'utf8')
  const project = new Project()
  const load = createRequire(join(project.path, 'index.js'))

  // Only this test needs the two native compilers, so the checkout does not install them.
  beforeAll(() => project.run('npm install --prefix . --ignore-scripts esbuild@0.28 @swc/core@1.16'))
  afterAll(() => project.remove())

  const COMPILERS = {
    tsc(target: string): string {
      const { options } = ts.convertCompilerOptionsFromJson({ target, module: 'commonjs' }, '.')
      return ts.transpile(source, options)
    },
    esbuild: (target: string, minify: boolean): string =>
      load('esbuild').transformSync(source, { loader: 'ts', format: 'cjs', target, minify }).code,
    swc(target: string, minify: boolean): string {
      const jsc = { parser: { syntax: 'typescript' }, target, minify: { compress: minify, mangle: minify } }
      return load('@swc/core').transformSync(source, { jsc, minify, module: { type: 'commonjs' } }).code
    },
  }

  function plainContext({ clock }: Scenario['cluster']): Context {
    const context = {
      runId: 'plain',
      step: async (...args: unknown[]) => (args.at(-1) as () => unknown)(),
      sleep: (_: string, duration: '1s') => clock.sleep(duration),
      patched: () => true,
      onSignal: (_: string, handler: (data: string) => void) => handler('holiday'),
      waitForSignal: () => clock.sleep(1).then(() => 'holiday'),
    }
    return context as unknown as Context
  }

  it.each([
    ['tsc', 'es5', false],
    ['tsc', 'es2015', false],
    ['tsc', 'es2022', false],
    ['esbuild', 'es2015', false],
    ['esbuild', 'es2015', true],
    ['esbuild', 'es2022', true],
    ['swc', 'es5', false],
    ['swc', 'es5', true],
    ['swc', 'es2015', true],
    ['swc', 'es2022', true],
  ] as const)('work as %s translates them for %s (minified: %s)', (compiler, target, minify) => {
    const module = { exports: {} as { PROGRAMS: typeof PROGRAMS } }
    compileFunction(COMPILERS[compiler](target, minify), ['module', 'exports'])(module, module.exports)
    const modulesOf = () =>
      Object.values(module.exports.PROGRAMS).map((program, at) => workflow(`program${at}`, { shards: 1 }, program))
    return withHost(modulesOf(), async (scenario) => {
      const signal = { name: 'pause', data: 'holiday' }
      const runs = await Promise.all(
        modulesOf().map(({ type }) => scenario.app.start(type, undefined, { withSignal: signal })),
      )
      const plain = Object.values(PROGRAMS).map(async (program) => [await program(plainContext(scenario.cluster))])
      expect(await outcomesOf(scenario, runs, modulesOf())).toEqual(await Promise.all(plain))
    })
  })
})
