import { expect, it } from 'vitest'
import { COMPILERS, compile } from './compilers.js'

const WITHOUT_TEMPORAL = `
import type { Holdfast } from 'holdfast'
import { type Duration, workflow } from 'holdfast/app'
import { connect } from 'holdfast/browser'

declare const db: Holdfast
db.put('a', 1, { ttl: new Date() })
connect('/', { timeout: '5s' })
workflow('nap', (ctx, input: { time: Duration }) => ctx.sleep('nap', input.time))
// @ts-expect-error A type that named the missing Temporal would be any.
db.put('a', 1, { ttl: { seconds: 1 } })
// @ts-expect-error
connect('/', { timeout: new Date() })
// @ts-expect-error
Temporal.Now.instant()`

it.each(COMPILERS)("durations and deadlines keep their types without Temporal's library, in $compiler", ({ tsc }) => {
  expect(compile(tsc, { 'app.ts': WITHOUT_TEMPORAL }, ['--lib', 'es2025,esnext.disposable'])).toBe('')
})
