// Tries everything that the templates, examples and snippets expose against a victim's data, as a stranger, as another user
// and from another tenant, on every transport. Only what access/apps.ts lists may succeed.
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Exposure, RunningApp } from '../../src/app/index.js'
import { definitionOf, definitionsIn } from '../../src/app/model/entity/definition.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { openApp } from '../app/http/fixtures.js'
import { root } from '../conventions/project.js'
import { WAIT } from '../support/wait.js'
import { ATTACKERS, EXPOSING_APPS, type ExposingApp } from './access/apps.js'
import { type Answer, type Attempt, attemptsOn, CALLER_HEADER } from './access/attempts.js'
import { type LoadedApp, loadExample } from './access/load.js'

/** The variables that some examples need in order to load. A stranger has no token, so nothing is fetched. */
const VARIABLES = {
  HOLDFAST_APP: 'example',
  BETTER_AUTH_SECRET: 'unused',
  OIDC_ISSUER: 'https://login.example.com',
  OIDC_JWKS_URL: 'http://127.0.0.1:1',
  OIDC_AUDIENCE: 'example',
}

let cluster: LocalCluster
let folder: string
let appsOpened = 0

beforeAll(async () => {
  for (const [name, value] of Object.entries(VARIABLES)) vi.stubEnv(name, value)
  folder = mkdtempSync(join(root, 'dist/examples-'))
  cluster = await startLocalCluster({ nodes: 1 })
  return async () => {
    await cluster.stop()
    rmSync(folder, { recursive: true })
  }
})

const load = ({ file, entry = file }: ExposingApp) => loadExample(entry, { db: cluster.db, folder })

function unexportedOf({ exposures, exported }: LoadedApp) {
  const definitions = new Set(exposures.map(({ definition }) => definitionOf(definition)))
  return [...definitions].filter(({ type }) => !definitionsIn(exported).has(type))
}

/** A running example with a victim's data. */
class Site {
  readonly app: RunningApp
  readonly attempts: readonly Attempt[]
  readonly #example: ExposingApp
  readonly #ids: Readonly<Record<string, string>>

  private constructor(example: ExposingApp, app: RunningApp, attempts: Attempt[], ids: Record<string, string>) {
    this.#example = example
    this.app = app
    this.attempts = attempts
    this.#ids = ids
  }

  static async open(example: ExposingApp, loaded: LoadedApp): Promise<Site> {
    const { exposures, exported, config, authenticate } = loaded
    await config?.migrate?.(cluster.db)
    appsOpened++
    const app = await openApp(cluster, {
      name: `example-${appsOpened}`,
      modules: [...exported, ...unexportedOf(loaded)],
      expose: exposures,
      // Users skip the login, but a stranger meets the example's own hook, on which its rules may rely.
      authenticate: (request, ...rest) =>
        request.headers.get(CALLER_HEADER) ?? authenticate?.(request, ...rest) ?? null,
      http: '127.0.0.1:0',
      shutdownGracePeriod: 0,
    })
    const ids = await example.prepare(app, example.callers.victim)
    const site = new Site(example, app, attemptsOn(exposures), ids)
    // Messages create some of the data a little later, and indexes are built after the start.
    const reads = site.attempts.filter(({ isWrite, transport }) => !isWrite && transport === 'HTTP')
    await vi.waitFor(async () => expect(await site.unusable(reads)).toEqual([]), WAIT)
    return site
  }

  /** Lists the attempts that fail for the victim too. An attacker's failure would then prove nothing. */
  async unusable(attempts: readonly Attempt[]): Promise<string[]> {
    const { insiders = {}, callers, unusedIds = {} } = this.#example
    const failures: string[] = []
    for (const attempt of attempts) {
      if (attempt.choosesId && !(attempt.type in unusedIds)) continue
      const verdict = await this.try(attempt, insiders[attempt.operation] ?? callers.victim)
      if (verdict !== 'succeeds' && verdict !== 'is refused by the command')
        failures.push(`${attempt.operation} over ${attempt.transport} ${verdict}`)
      if (attempt.operation === this.#example.deletion) await this.#example.prepare(this.app, callers.victim)
    }
    return failures
  }

  /** Makes every attempt as every attacker, and lists those that are not refused. */
  async breaches(): Promise<string[]> {
    const { callers, unusedIds = {} } = this.#example
    const breaches: string[] = []
    for (const attempt of this.attempts) {
      const unusedId = attempt.choosesId ? unusedIds[attempt.type] : undefined
      const ids = [this.#ids[attempt.type]!, ...(unusedId === undefined ? [] : [unusedId])]
      for (const attacker of ATTACKERS) {
        for (const id of ids) {
          const verdict = await this.try(attempt, attacker === 'a stranger' ? null : callers[attacker], id)
          if (!verdict.startsWith('is ')) breaches.push(lineOf(attempt, attacker, verdict))
        }
      }
    }
    return breaches
  }

  async try(attempt: Attempt, caller: string | null, id = this.#ids[attempt.type]!) {
    const answer = await attempt.send({ url: this.app.url!, caller, id, inputs: this.#example.inputs ?? {} })
    return this.#verdictOn(answer, attempt, id)
  }

  #verdictOn(answer: Answer, { operation }: Attempt, id: string) {
    if ('text' in answer) {
      const isList = operation.includes('.list.')
      const { listedText = JSON.stringify(id) } = this.#example
      return isList && !answer.text.includes(listedText) ? "is shown none of the victim's rows" : 'succeeds'
    }
    const { code, message, isRejection, isRunOutcome } = answer.error
    if (code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED') return 'is denied'
    // A closed run looks like a missing one. That the victim can use it shows which it is.
    if (code === 'NOT_FOUND' && message.includes('is closed to')) return 'is denied'
    if (this.#example.refusals?.includes(code)) return 'is refused by the command'
    // The request has reached the app's code, which would have carried it out in another state.
    if (isRunOutcome || (isRejection && code !== 'NOT_FOUND')) return 'succeeds'
    // Invalid input or missing data could hide a hole.
    return `proves nothing: ${code} ${message}` as const
  }
}

function lineOf({ operation, transport }: Attempt, attacker: string, verdict = 'succeeds'): string {
  return `${operation} by ${attacker} over ${transport} ${verdict}`
}

function reviewedBreaches({ open }: ExposingApp, attempts: readonly Attempt[]): string[] {
  return attempts.flatMap((attempt) =>
    open
      .filter(({ operations }) => operations.includes(attempt.operation))
      .flatMap(({ to }) => to.map((attacker) => lineOf(attempt, attacker))),
  )
}

describe.each(EXPOSING_APPS.map((example) => [example.file, example] as const))('%s', (_, example) => {
  let loaded: LoadedApp
  let site: Site

  beforeAll(async () => {
    loaded = await load(example)
    site = await Site.open(example, loaded)
    return () => site.app.close()
  })

  it('lets others do only what has been reviewed', async () => {
    expect(await site.breaches()).toEqual(reviewedBreaches(example, site.attempts))
  })

  it('serves the same requests to those who may make them', async () => {
    expect(await site.unusable(site.attempts)).toEqual([])
  })

  it('has only operations that exist on its reviewed list', () => {
    const served = site.attempts.map(({ operation }) => operation)
    expect(served).toEqual(expect.arrayContaining(example.open.flatMap(({ operations }) => operations)))
  })

  it('lacks nothing that a deploy needs, if it is meant for one', () => {
    const { config, authenticate } = loaded
    const missing = unexportedOf(loaded).map(({ type }) => `an export of ${type}`)
    if (authenticate === undefined) missing.push('authenticate')
    expect(config === null ? [] : missing).toEqual([])
  })
})

it.each([
  ['a guest', 'ann@guests'],
  ['a member of the staff', 'sam@staff'],
])('in the template agent, %s cannot approve their own refund', async (_, victim) => {
  const agent = EXPOSING_APPS.find(({ file }) => file === 'examples/agent/app.ts')!
  const example = { ...agent, callers: { ...agent.callers, victim } }
  const site = await Site.open(example, await load(example))
  onTestFinished(() => site.app.close())
  const approvals = site.attempts.filter(({ operation }) => operation === 'turn.signal.approve')
  expect(await Promise.all(approvals.map((each) => site.try(each, victim)))).toEqual(['is denied', 'is denied'])
})

describe('the test notices a weaker rule', () => {
  const weaken = (change: Partial<Exposure>) => (exposure: Exposure) => ({ ...exposure, ...change })

  it.each([
    ['authorize', 'auction/backend', weaken({ authorize: ({ caller }) => caller !== null }), 'auction.query.page'],
    ['authorizeId', 'cart-app', weaken({ authorizeId: () => true }), 'cart.startWithId'],
    ['sharedWith', 'cart-app', weaken({ sharedWith: 'everybody' }), 'cart.published.items'],
  ])('in %s', async (_, name, change, operation) => {
    const example = EXPOSING_APPS.find(({ file }) => file.includes(name))!
    const loaded = await load(example)
    const site = await Site.open(example, { ...loaded, exposures: loaded.exposures.map(change) })
    const breaches = await site.breaches().finally(() => site.app.close())
    const unreviewed = breaches.filter((line) => !reviewedBreaches(example, site.attempts).includes(line))
    expect(unreviewed).toContainEqual(expect.stringMatching(new RegExp(`^${operation} by another .* succeeds$`)))
  })
})
