/**
 * A repository holds a set of backups. Each one records immutable facts about the cluster, so any number of processes
 * can add backups without a lock, and the file names alone determine which versions can be restored (decision 0042).
 * There are three kinds, of which the first two are called snapshots:
 *
 * - 'full': all rows as of version `to`.
 * - 'incremental': the rows that differ between the snapshots at `from` and `to`.
 * - 'changes': every write with `from` < version <= `to`.
 */

import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import { BackupTimeline } from './timeline.js'

/** Identifies a backup. All fields are encoded in the names of its files. */
export interface BackupInfo {
  readonly kind: 'full' | 'incremental' | 'changes'
  readonly from: Version
  readonly to: Version
  readonly cluster: string
  /** A random suffix that prevents name collisions between concurrent writers. */
  readonly nonce: string
}

/** One step of a restore: loading the records of a backup with `after` < version <= `upTo`. */
export interface RestoreStep {
  readonly backup: BackupInfo
  readonly after: Version
  readonly upTo: Version
}

/** Every version from `from` up to and including `to` can be restored. */
export interface RestorableInterval {
  readonly from: Version
  readonly to: Version
}

const ID = /^(\d{16})-(full|incremental|changes)-(\d{1,16})-([0-9a-f]{32})-([0-9a-f]{8})\./

/** Returns the id of a backup. The names of all its files start with the id and a dot. */
export function backupId({ to, kind, from, cluster, nonce }: BackupInfo): string {
  return `${versionPrefix(to)}-${kind}-${from}-${cluster}-${nonce}`
}

/** The start of the ids of all backups that end at this version. */
export function versionPrefix(to: Version): string {
  return String(to).padStart(16, '0')
}

/** Returns the backup that a file belongs to, or null for an unrelated file. */
export function parseFileName(name: string): BackupInfo | null {
  const [, to, kind, from, cluster, nonce] = ID.exec(name) ?? []
  if (nonce === undefined) return null
  return { kind, from: Number(from), to: Number(to), cluster, nonce } as BackupInfo
}

export function formatVersionTime(version: Version): string {
  return new Date(versionMs(version)).toISOString()
}

/** Works out from a list of backups which versions can be restored, how to restore them, and what can be pruned. */
export class BackupCatalog {
  /** All backups, oldest first. */
  readonly backups: readonly BackupInfo[]
  /** The intervals of versions that can be restored, oldest first. */
  readonly restorable: readonly RestorableInterval[]
  readonly timeline: BackupTimeline
  /**
   * Maps the version of each usable snapshot, oldest first, to its chain: a full backup, then the incrementals up to
   * that version.
   */
  readonly #chains = new Map<Version, readonly BackupInfo[]>()

  constructor(backups: readonly BackupInfo[], wallTimes: ReadonlyMap<Version, number> = new Map()) {
    const rank = ({ kind }: BackupInfo) => ['full', 'incremental', 'changes'].indexOf(kind)
    this.backups = backups.toSorted((a, b) => a.to - b.to || rank(a) - rank(b) || (backupId(a) < backupId(b) ? -1 : 1))
    const restorable: RestorableInterval[] = []
    for (const backup of this.backups) {
      if (backup.kind !== 'changes' && !this.#addToChain(backup)) continue
      // A snapshot makes the single version `to` restorable. A 'changes' backup extends any interval that reaches its
      // `from`, and is useless otherwise. For example, a snapshot at 10 and changes from 10 to 20 give [10, 20].
      const connectsAt = backup.kind === 'changes' ? backup.from : backup.to
      let from = backup.kind === 'changes' ? null : backup.to
      while (restorable.length > 0 && restorable.at(-1)!.to >= connectsAt) from = restorable.pop()!.from
      if (from !== null) restorable.push({ from, to: backup.to })
    }
    this.restorable = restorable
    this.timeline = new BackupTimeline(
      this.backups.map(({ to }) => to),
      wallTimes,
    )
  }

  /** The newest version that can be restored, or null if there is none. */
  get newest(): Version | null {
    return this.restorable.at(-1)?.to ?? null
  }

  /**
   * The versions from which a continuous backup can resume, oldest first: the end of the last usable 'changes' backup,
   * and the newest snapshot if it is later.
   */
  get resumeVersions(): readonly Version[] {
    const lastChanges = this.backups.findLast(({ kind, to }) => kind === 'changes' && this.covers(to))?.to
    return [...new Set([lastChanges ?? [], this.newest ?? []].flat())]
  }

  /** Backups that cannot be used, because one that they build on is missing. */
  get orphans(): readonly BackupInfo[] {
    return this.backups.filter(({ kind, from, to }) =>
      kind === 'changes' ? !this.covers(to) : kind === 'incremental' && !this.#chains.has(from),
    )
  }

  covers(version: Version): boolean {
    return this.restorable.some(({ from, to }) => from <= version && version <= to)
  }

  /** Returns the chain of the last snapshot at or before a version, or an empty array if there is no such snapshot. */
  chainAt(version: Version): readonly BackupInfo[] {
    return [...this.#chains].findLast(([to]) => to <= version)?.[1] ?? []
  }

  /**
   * Returns the steps that restore a version, which must be restorable. For each key, the newest record among the steps
   * wins.
   */
  plan(version: Version): readonly RestoreStep[] {
    const steps = this.chainAt(version).map((backup) => ({ backup, after: backup.from, upTo: backup.to }))
    for (const backup of this.backups) {
      const after = steps.at(-1)!.upTo
      if (after < version && backup.kind === 'changes' && backup.from <= after && after < backup.to)
        steps.push({ backup, after, upTo: Math.min(backup.to, version) as Version })
    }
    return steps
  }

  /**
   * Returns the backups that are needed neither for the last snapshot at or before `version`, nor for anything after
   * it.
   */
  obsoleteAt(version: Version): readonly BackupInfo[] {
    const oldest = this.chainAt(version).at(-1)
    if (oldest === undefined) return []
    // A later incremental may build on a snapshot before `oldest`, so the chain of that snapshot must stay too.
    const bases = this.backups
      .filter(({ kind, to }) => kind === 'incremental' && to > oldest.to)
      .map(({ from }) => from)
    const needed = new Set([oldest.to, ...bases].flatMap((version) => this.#chains.get(version) ?? []))
    return this.backups.filter((backup) => backup.to <= oldest.to && !needed.has(backup))
  }

  /** Records the snapshot's chain. Returns false if its base is missing, or its version already has a chain. */
  #addToChain(snapshot: BackupInfo): boolean {
    const before = snapshot.kind === 'full' ? [] : this.#chains.get(snapshot.from)
    if (before === undefined || this.#chains.has(snapshot.to)) return false
    this.#chains.set(snapshot.to, [...before, snapshot])
    return true
  }
}
