import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { expect, it } from 'vitest'
import { filesUnder, root } from './project.js'

/** The names that an `@example` may use without declaring them. */
const PRELUDE = `
import express from 'express'
import { expect } from 'vitest'
import { connect, initCluster, outsideTransaction } from 'holdfast'
import { checkApp, cloneValue, consumer, createApp, entity, RejectedError, task, graph } from 'holdfast/app'
import { expose, exposeList, deleteApp, fn, type Occurrence, schedule, defineApp, RetryAfter } from 'holdfast/app'
import { type AuthenticateContext, fromNodeHandler, limit, queuedId, RunOutcomeError } from 'holdfast/app'
import { collection, workflow, CancelledError, StepFailedError } from 'holdfast/app'
import { z } from 'zod'
import { startNode } from 'holdfast-server'
import session from 'express-session'
import { Keyv } from 'keyv'
import { HoldfastStore } from 'holdfast/express-session'
import { KeyvHoldfast } from 'holdfast/keyv'
import { HoldfastSaver } from 'holdfast/langgraph'
import { RateLimiterHoldfast } from 'holdfast/rate-limiter-flexible'
import { table } from 'holdfast/tables'
import { readFile } from 'node:fs/promises'
import { checkReplay, SeededRandom } from 'holdfast-server/testing'
import { simulate, startLocalCluster, testEntity } from 'holdfast-server/testing'
import { Wallet } from './examples/cards/wallet.js'
import { Counter } from './docs/snippets/entities/counter.js'
import { verifySeller } from './docs/snippets/workflows/sellers.js'
const db = await connect()
const app = await createApp(db, { name: 'example' })
const cluster = simulate({ seed: 1 })
const counter = app.entity(Counter, 'visits')
const price = task('price', (_, item: string) => item.length)
const total = task('total', (_, ...prices: number[]) => prices.length)
const quote = graph('quote', (w, items: string[]) => w.run(total, items.length))
declare const ctx: import('holdfast/app').EntityContext<{ balance: number }, {}>
declare const w: import('holdfast/app').GraphBuilder
declare const mail: { send(user: string, text: string): void }
declare const amount: number, seed: number, password: string
declare const room: import('holdfast-server/testing').TestEntity<unknown, unknown, unknown, unknown>
declare const run: import('holdfast/app').Run
declare const model: { complete(prompt: string, options: { onToken(token: string): void }): Promise<string> }
declare const catalog: { priceOf(item: string): number }, bank: { charge(cents: number, key: string): void }
`

it('every example in a docstring compiles against the public API', () => {
  const examples = filesUnder('src', '.ts').flatMap((file) =>
    [...readFileSync(join(root, file), 'utf8').matchAll(/\* ```ts\n([\s\S]*?) \* ```/g)].map(
      ([, lines]) => `{ // ${file}\n${lines!.replaceAll(/^ *\* ?/gm, '')}}`,
    ),
  )
  expect(examples.length).toBeGreaterThan(20)

  const path = join(root, 'docstring-examples.ts')
  const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile)
  const { options } = ts.parseJsonConfigFileContent(config, ts.sys, root)
  const host = ts.createCompilerHost(options)
  host.readFile = (file) => (file === path ? PRELUDE + examples.join('\n') : ts.sys.readFile(file))
  const program = ts.createProgram([path], { ...options, noUnusedLocals: false, noUnusedParameters: false }, host)
  const source = program.getSourceFile(path)
  const errors = [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)]
  expect(ts.formatDiagnosticsWithColorAndContext(errors, host)).toBe('')
})
