/**
 * This workload moves and deletes entities while it reads pages of their indexes. It runs two host processes, and
 * replaces one every few seconds with a release that adds, changes or removes an index, or rolls back. The old host
 * kills itself between the two phases of a commit. After each deploy, an index is split.
 *
 * A page counts as a read of every entity, so the linearizability check finds an entry that is stale or missing. Each
 * page must also be ordered, list an entity once, and show only values that existed together. At the end, `checkApp`
 * compares the stored entries with the states.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { type App, createApp } from '../../../src/app/index.js'
import { type Holdfast, HoldfastError } from '../../../src/client/index.js'
import { pick } from '../../runner/random.js'
import { ClientLoops } from '../client-loops.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from '../types.js'
import { Hosts } from './hosts.js'
import { APP, RANKS, RELEASES, type Row, SHARDS } from './model.js'
import { type Move, PageCheck } from './page-check.js'

const IDS = Array.from({ length: 16 }, (_, n) => String(n))
const WRITERS = 3
const READERS = 2
const CALL_EVERY_MS = { from: 10, to: 60 }
const DEPLOY_EVERY_MS = { from: 2_000, to: 5_000 }
const REMOVE_RATIO = 0.1
const PAGES_MIN = 100
const { Item } = RELEASES[0]!
const TYPE_KEY = ['$app', APP, Item.type] as const
const CLI = fileURLToPath(new URL('../../../../cli/holdfast.mjs', import.meta.url))

/** Each item is a register in the history. A command writes it, and a page reads all of them. */
class RunningEntityIndex implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #app: App
  readonly #hosts: Hosts
  readonly #loops: ClientLoops
  readonly #moves: Move[] = []
  readonly #pages: { readonly rows: readonly Row[]; readonly operations: readonly number[] }[] = []

  constructor(context: WorkloadContext, app: App, hosts: Hosts) {
    this.#context = context
    this.#app = app
    this.#hosts = hosts
    this.#loops = new ClientLoops(context)
    this.#loops.start(WRITERS, () => this.#write(), CALL_EVERY_MS)
    this.#loops.start(READERS, () => this.#read().catch(this.#countError), CALL_EVERY_MS)
    this.#loops.start(1, ({ db }) => this.#deployAndSplit(db).catch(this.#countError), DEPLOY_EVERY_MS)
  }

  whyIncomplete(): string | null {
    const { started, interruptedCommits } = this.#hosts
    if (started < RELEASES.length) return `${started} of ${RELEASES.length} releases were deployed`
    if (interruptedCommits === 0) return 'no host died between the two phases of a commit'
    return this.#pages.length < PAGES_MIN ? `${this.#pages.length} of ${PAGES_MIN} pages were read` : null
  }

  async stop(): Promise<void> {
    try {
      await this.#loops.stop()
      const release = RELEASES[this.#hosts.release]!
      for (const name of release.names) await this.#app.index(release.Item, name).ready({ timeout: '1m' })
    } finally {
      await this.#app.close()
      await this.#hosts.stop()
    }
  }

  /** The hosts have stopped, so this compares the stored entries with the stored states instead of reading a last page. */
  async check(db: Holdfast): Promise<Violation[]> {
    const pageCheck = new PageCheck(this.#moves)
    const wrongPages = this.#pages.flatMap(({ rows, operations }) => {
      const problem = pageCheck.problemOf(rows)
      return problem === null ? [] : [{ description: `a page ${problem}: ${JSON.stringify(rows)}`, operations }]
    })
    const problems = await checkApp(db)
    const others = [...problems, ...this.#hosts.unexpectedExits].map((description) => ({ description, operations: [] }))
    return [...wrongPages, ...others]
  }

  async #write(): Promise<void> {
    const { history, random } = this.#context
    const id = pick(random, IDS)
    const item = this.#app.entity(Item, id)
    const client = history.newClient()
    const to = random() < REMOVE_RATIO ? null : { rank: Math.floor(random() * RANKS), value: `v${client}` }
    const invoke = history.now()
    let status: Move['status'] = 'ok'
    try {
      await (to === null ? item.remove() : item.move(to))
    } catch (error) {
      this.#countError(error)
      status = (error as HoldfastError).mayHaveBeenApplied ? 'info' : 'fail'
    }
    const key = `${APP}/${id}`
    history.add({ client, invoke, status }, to === null ? { op: 'delete', key } : { op: 'put', key, value: to.value })
    if (to !== null) this.#moves.push({ id, ...to, invoke, complete: history.now(), status })
  }

  /** Reads an index of the current release, or of one of the two before it. */
  async #read(): Promise<void> {
    const { history, random } = this.#context
    const release = RELEASES.at(this.#hosts.release - pick(random, [0, 0, 1, 2]))!
    const invocation = { client: history.newClient(), invoke: history.now(), status: 'ok' } as const
    const { rows } = await this.#app.index(release.Item, pick(random, release.names)).scanPage()
    const values = new Map(rows.map(({ id, value }) => [id, value]))
    const operations = IDS.map((id) =>
      history.add(invocation, { op: 'get', key: `${APP}/${id}`, result: values.get(id) ?? null }),
    )
    this.#pages.push({ rows, operations })
  }

  async #deployAndSplit(db: Holdfast): Promise<void> {
    const { random } = this.#context
    await this.#hosts.deploy()
    const release = RELEASES[this.#hosts.release]!
    const { id } = await this.#app.index(release.Item, pick(random, release.names)).status()
    await db.cluster.split([[...TYPE_KEY, 'index', id, Math.floor(random() * RANKS)]])
  }

  readonly #countError = (error: unknown): void => {
    if (!(error instanceof HoldfastError)) throw error
    this.#context.history.countError(error.code)
  }
}

async function endpointsOf(db: Holdfast): Promise<string[]> {
  const { nodes } = await db.cluster.status()
  return nodes.map(({ address }) => address)
}

/** Returns the output of `holdfast app check` if that fails. */
async function checkApp(db: Holdfast): Promise<string[]> {
  const endpoints = await endpointsOf(db)
  const args = [CLI, 'app', 'check', APP, '--endpoints', endpoints.join(), '--timeout', '30s']
  return new Promise((resolve) => {
    execFile(process.execPath, args, (error, stdout, stderr) => resolve(error === null ? [] : [stdout + stderr]))
  })
}

export const entityIndex: Workload = {
  name: APP,
  about: 'entities move in indexes while hosts are deployed and killed mid-commit: each page is a current snapshot',
  startsHosts: true,
  splitAt: [],
  // The workload splits its indexes itself, because their keys are tuples.
  splitKey: (random) => `${APP}/${pick(random, IDS)}`,
  async start(context) {
    const db = context.connection(0)
    for (const shard of [0, SHARDS / 2]) await db.cluster.split([[...TYPE_KEY, shard]], { timeout: '30s' })
    const hosts = new Hosts(await endpointsOf(db))
    await hosts.deploy()
    return new RunningEntityIndex(
      context,
      await createApp(db, { name: APP, timeout: context.timeoutMs ?? 3_000 }),
      hosts,
    )
  },
}
