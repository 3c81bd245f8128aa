/**
 * Fills in the index entries of a shard's existing entities, in the background.
 *
 * Each build or refresh has a position: the id of the first entity that it has not done yet. A build is blocked at an
 * entity whose entries cannot be computed, and retries it periodically.
 */
import { type Build, withBuild } from '../../../model/entity/indexes/progress.js'
import { compareIds, keys, parseIdIndexKey } from '../../../model/entity/rows.js'
import { coalesced } from '../../base/timing.js'
import type { Activation, LoadPriority, ParentShard } from '../activation.js'
import type { BuildPacer } from './pacer.js'

const BLOCKED_RETRY_MS = 2_000
/** The `usedMs` of an entity that only background work has used. */
const NEVER_USED = Number.NEGATIVE_INFINITY

/** What the builder uses of a `Shard`, which documents the members. */
interface BuiltShard extends ParentShard {
  fetch<T>(read: () => Promise<T>): Promise<T>
  activation(id: string, priority: LoadPriority): Activation
}

/** The entities from the id `from` up to `next`, which is null at the end of the shard. */
interface Page {
  readonly from: string
  readonly ids: readonly string[]
  readonly next: string | null
}

/**
 * Builds and refreshes the indexes of an owned shard, by visiting its entities in the order of their ids. A visit loads
 * the entity into memory and writes from there, so it cannot race with the entity's commands. The next owner resumes
 * after the last page.
 */
export class IndexBuilder {
  isWorking = false
  readonly #shard: BuiltShard
  readonly #pacer: BuildPacer
  #cancelRetry = () => {}
  #cancelTurn = () => {}

  constructor(shard: BuiltShard, pacer: BuildPacer) {
    this.#shard = shard
    this.#pacer = pacer
  }

  wake(): void {
    this.#run().catch(this.#shard.end)
  }

  stop(): void {
    this.#cancelRetry()
    this.#cancelTurn()
  }

  readonly #run = coalesced(async () => {
    const { indexes, host } = this.#shard
    const { clock, limits } = host.ports
    this.#cancelRetry()
    const blocked = new Set(indexes.builds.filter(({ blockedBy }) => blockedBy !== null).map(({ from }) => from))
    for (const from of blocked) await this.#indexPage(from, 1)
    this.isWorking = true
    for (let from = this.#nextId(); from !== undefined; from = this.#nextId())
      await this.#indexPage(from, limits.indexBuildPageEntities)
    this.isWorking = false
    if (indexes.builds.length > 0 && this.#shard.phase === 'owned')
      this.#cancelRetry = clock.setTimer(BLOCKED_RETRY_MS, () => this.wake())
  })

  /**
   * Returns the lowest position of any build or refresh. Working on the one that is furthest behind lets it catch up
   * with the others. From then on, one load of an entity serves them all.
   */
  #nextId(): string | undefined {
    const { builds, progress } = this.#shard.indexes
    const positions = builds.filter(({ blockedBy }) => blockedBy === null).map(({ from }) => from)
    if (progress.refreshFrom !== null) positions.push(progress.refreshFrom)
    return positions.sort(compareIds)[0]
  }

  /** The promise never settles once the shard is no longer owned. */
  async #indexPage(from: string, limit: number): Promise<void> {
    const shard = this.#shard
    const { indexes } = shard
    for (const { id, isOutdated } of indexes.builds) if (isOutdated) await indexes.rebuild(id)
    // Only the builds that exist now may advance. One that begins during this page has missed some of its visits.
    const buildsAtStart = indexes.builds.filter(({ isOutdated }) => !isOutdated).map(({ id }) => id)
    // The visits below fill this again, with the entities whose entries cannot be computed.
    indexes.blockers.clear()
    // An entity that was created just before its shard learnt of an index may still be in a batch, and the scan must
    // find it.
    await shard.commits.flushed()
    const page = await shard.fetch(() => this.#readPage(from, limit))
    if (page.ids.length > 0) await this.#waitForTurn(page.ids.length)
    const visited = await Promise.all(page.ids.map((id) => this.#visit(id)))
    await shard.commits.flushed()
    for (const activation of visited) this.#maybeEvict(activation)
    for (const build of indexes.builds) {
      if (buildsAtStart.includes(build.id) && covers(page, build.from))
        indexes.save(withBuild(indexes.progress, build.id, this.#advanced(build, page)))
    }
    const { refreshFrom } = indexes.progress
    if (refreshFrom !== null && covers(page, refreshFrom)) indexes.save({ ...indexes.progress, refreshFrom: page.next })
  }

  async #readPage(from: string, limit: number): Promise<Page> {
    const { key: shard, host } = this.#shard
    // A nested tuple sorts after every string, and so after every id.
    const span = { start: keys.index(shard, 'all', from), end: keys.index(shard, 'all', []) }
    const rows = host.ports.db.scan({ ...span, limit: limit + 1, keysOnly: true })
    const ids = await Array.fromAsync(rows, ({ key }) => parseIdIndexKey(key).id)
    if (ids.length > limit) host.ports.limits.onHit('indexBuildPageEntities')
    return { from, ids: ids.slice(0, limit), next: ids[limit] ?? null }
  }

  /** Waits until the host's limit on the rate of index builds allows this many entities to be loaded. */
  #waitForTurn(entities: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelTurn = this.#shard.host.ports.clock.setTimer(this.#pacer.reserve(entities), resolve)
    })
  }

  #visit(id: string): Promise<Activation> {
    return new Promise((resolve) =>
      this.#shard.inBackground('index builds', () => {
        const wasInMemory = this.#shard.activations.has(id)
        const activation = this.#shard.activation(id, 'last')
        if (!wasInMemory) activation.usedMs = NEVER_USED
        activation.whenLoaded(() => {
          activation.reindex()
          resolve(activation)
        })
      }),
    )
  }

  /** A build must not displace the entities that are in use. */
  #maybeEvict(activation: Activation): boolean {
    const shard = this.#shard
    const isUnused = activation.usedMs === NEVER_USED && activation.isIdle
    if (!isUnused || shard.activations.get(activation.key.id) !== activation) return false
    shard.host.memory.evict(activation)
    return true
  }

  /** Moves a build past a page, or up to the page's first entity that lacks its entries. Null means that it is complete. */
  #advanced(build: Build, page: Page): Build | null {
    const blocker = this.#shard.indexes.blockers.get(build.id)
    const blockedBy = blocker !== undefined && covers(page, blocker.id) ? blocker : null
    const from = blockedBy?.id ?? page.next
    if (from === null) return null
    const passed = page.ids.filter((id) => covers({ from: build.from, next: from }, id))
    return { id: build.id, from, entities: build.entities + passed.length, blockedBy }
  }
}

function covers({ from, next }: Pick<Page, 'from' | 'next'>, id: string): boolean {
  return compareIds(from, id) <= 0 && (next === null || compareIds(id, next) < 0)
}
