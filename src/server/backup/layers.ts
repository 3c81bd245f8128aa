/**
 * A backup is a set of layers. Each is a statement about the cluster that stays true, so any number of processes may add
 * layers without a lock, and their names alone tell which moments can be restored (decision 0042).
 *
 * - 'full': all rows as of version `to`.
 * - 'incremental': the rows that differ between the pictures at `from` and `to`. A picture is a layer of these two kinds.
 * - 'changes': every write above `from` and up to `to`.
 */
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'

export interface Layer {
  readonly kind: 'full' | 'incremental' | 'changes'
  readonly from: Version
  readonly to: Version
  readonly cluster: string
  /** Keeps the files of concurrent writers apart. */
  readonly nonce: string
}

/** The records of a layer with `after` < version <= `upTo`. */
export interface Step {
  readonly layer: Layer
  readonly after: Version
  readonly upTo: Version
}

/** Every version from `from` up to and including `to` can be restored. */
export interface Covered {
  readonly from: Version
  readonly to: Version
}

const ID = /^(\d{16})-(full|incremental|changes)-(\d{1,16})-([0-9a-f]{32})-([0-9a-f]{8})\./

/** The names of all its files begin with this and a dot. */
export function idOf({ to, kind, from, cluster, nonce }: Layer): string {
  return `${String(to).padStart(16, '0')}-${kind}-${from}-${cluster}-${nonce}`
}

/** Null: the file is not ours. */
export function layerOfFile(name: string): Layer | null {
  const [, to, kind, from, cluster, nonce] = ID.exec(name) ?? []
  if (nonce === undefined) return null
  return { kind, from: Number(from), to: Number(to), cluster, nonce } as Layer
}

export function timeOf(version: Version): string {
  return new Date(versionMs(version)).toISOString()
}

export class Catalog {
  /** Oldest first. */
  readonly layers: readonly Layer[]
  /** Oldest first. */
  readonly covered: readonly Covered[]
  /** For each picture that lacks none before it, oldest first: the full one, the incremental ones, and itself. */
  readonly #chains = new Map<Version, readonly Layer[]>()

  constructor(layers: readonly Layer[]) {
    const rank = ({ kind }: Layer) => ['full', 'incremental', 'changes'].indexOf(kind)
    this.layers = layers.toSorted((a, b) => a.to - b.to || rank(a) - rank(b) || (idOf(a) < idOf(b) ? -1 : 1))
    const covered: Covered[] = []
    for (const layer of this.layers) {
      if (layer.kind !== 'changes' && !this.#maybeChain(layer)) continue
      const reach = layer.kind === 'changes' ? layer.from : layer.to
      let from = layer.kind === 'changes' ? null : layer.to
      while (covered.length > 0 && covered.at(-1)!.to >= reach) from = covered.pop()!.from
      if (from !== null) covered.push({ from, to: layer.to })
    }
    this.covered = covered
  }

  /** The newest version that can be restored; null: none. */
  get newest(): Version | null {
    return this.covered.at(-1)?.to ?? null
  }

  /** Where more changes can be added, oldest first: behind the last ones, and behind a picture that was taken since. */
  get ends(): readonly Version[] {
    const followed = this.layers.findLast(({ kind, to }) => kind === 'changes' && this.covers(to))?.to
    return [...new Set([followed ?? [], this.newest ?? []].flat())]
  }

  /** Layers that are of no use, as one before them is missing. */
  get orphans(): readonly Layer[] {
    return this.layers.filter(({ kind, from, to }) =>
      kind === 'changes' ? !this.covers(to) : kind === 'incremental' && !this.#chains.has(from),
    )
  }

  covers(version: Version): boolean {
    return this.covered.some(({ from, to }) => from <= version && version <= to)
  }

  /** The layers that make up the last picture at or before a version; none if there is none. */
  chainAt(version: Version): readonly Layer[] {
    return [...this.#chains].findLast(([to]) => to <= version)?.[1] ?? []
  }

  /** What gives the rows as of a version that is covered: for each key, the newest record of these steps. */
  plan(version: Version): readonly Step[] {
    const steps = this.chainAt(version).map((layer) => ({ layer, after: layer.from, upTo: layer.to }))
    for (const layer of this.layers) {
      const after = steps.at(-1)!.upTo
      if (after < version && layer.kind === 'changes' && layer.from <= after && after < layer.to)
        steps.push({ layer, after, upTo: Math.min(layer.to, version) as Version })
    }
    return steps
  }

  /** The layers that are needed neither for the last picture at or before `version`, nor for anything after it. */
  obsoleteAt(version: Version): readonly Layer[] {
    const oldest = this.chainAt(version).at(-1)
    if (oldest === undefined) return []
    const bases = this.layers.filter(({ kind, to }) => kind === 'incremental' && to > oldest.to).map(({ from }) => from)
    const needed = new Set([oldest.to, ...bases].flatMap((version) => this.#chains.get(version) ?? []))
    return this.layers.filter((layer) => layer.to <= oldest.to && !needed.has(layer))
  }

  #maybeChain(picture: Layer): boolean {
    const before = picture.kind === 'full' ? [] : this.#chains.get(picture.from)
    if (before === undefined || this.#chains.has(picture.to)) return false
    this.#chains.set(picture.to, [...before, picture])
    return true
  }
}
