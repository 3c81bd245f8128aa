import type { HostLoad } from '../../app/runtime/base/load.js'
import type { Holdfast } from '../../client/types.js'
import type { Clock } from '../../common/base/ports.js'
import type { Manifest } from './manifest.js'
import type { NativePackage } from './platform.js'
import type { Plan, PlannedHost, ReleaseRow } from './rows.js'

/** The app that a deploy operation acts on, and the ports that it uses. */
export interface DeployContext {
  readonly db: Holdfast
  readonly clock: Clock
  readonly app: string
  /**
   * How long to wait for runners at each step.
   *
   * @defaultValue 60,000
   */
  readonly timeoutMs?: number | undefined
  /** How often to look for the runners' progress. The default is 100. */
  readonly pollMs?: number
  /** Gets a line now and then during a long wait, such as that for a new index. */
  readonly onProgress?: (line: string) => void
}

export type AppStore = Pick<DeployContext, 'db' | 'app'>

/** The content of a release. Only the `Processes` port interprets `code` and `chunks`. */
export interface Bundle extends ReleaseRow {
  readonly code: Uint8Array
  /** By hash. A chunk that an earlier release of the app has is not uploaded again. */
  readonly chunks?: ReadonlyMap<string, Chunk>
  readonly native?: readonly NativePackage[]
}

/** A part of a file. */
export interface Chunk {
  /** Its size before compression. */
  readonly bytes: number
  /** Returns its stored form. */
  read(): Promise<Uint8Array>
}

/** Confirms changes that a deploy or rollback otherwise refuses. */
export interface ActivateOptions {
  /** The entity types, workflows and consumers that the release may omit, or versions of workflows as `name@version`. */
  readonly drop?: readonly string[] | 'any' | undefined
  /** Allows higher entity versions, after which earlier releases cannot be activated again. */
  readonly raiseVersion?: boolean | undefined
}

export interface DeployOptions extends ActivateOptions {
  /** Activates the release even if it cannot replay open runs of workflow functions, which then become stuck. */
  readonly allowDivergence?: boolean | undefined
  /**
   * Takes the place of the checks of entity versions and fields. It is called before the activation, and must either
   * prepare the stored entities for the release or throw.
   */
  readonly adaptEntities?: ((manifest: Manifest) => Promise<void>) | undefined
  /** Also uploads the chunks that are already stored, in order to replace corrupt ones. */
  readonly uploadsAll?: boolean | undefined
  /**
   * How many milliseconds a runner may take to load the release and run its `migrate` hook.
   *
   * @defaultValue the context's `timeoutMs`
   */
  readonly migrateTimeout?: number | undefined
  /**
   * How many milliseconds the first new host must stay up before it replaces the earlier hosts. It also applies to
   * rollbacks and changes of the environment, until the next deploy.
   *
   * @defaultValue 5,000
   */
  readonly minHealthyTime?: number | undefined
}

/** The result of a deploy or rollback. */
export interface Activated {
  readonly release: number
  readonly generation: number
  readonly manifest: Manifest
  readonly warnings: readonly string[]
  /** How many of the open runs of its workflow functions a deploy has replayed. It is missing if there were none. */
  readonly replayed?: { readonly checked: number; readonly open: number }
}

export interface ReleaseInfo extends ReleaseRow {
  readonly release: number
  readonly createdAt: number
  /**
   * An `incomplete` release was never activated: its deploy is in progress, or was interrupted. One
   * that is `rolled back` is not started for its tasks.
   */
  readonly status: 'active' | 'inactive' | 'rolled back' | 'incomplete'
  /** The tasks for which an inactive release is kept, because no release that was active later has them. */
  readonly providedTasks: readonly string[]
}

export interface AppStatus {
  readonly app: string
  readonly state:
    | 'awake'
    | 'starting'
    | 'asleep'
    | 'crashing'
    | 'no runner'
    | 'no memory'
    | 'unreachable'
    | 'no release'
    | 'stopped'
    | 'paused'
  /** The same as `state`, except that it disregards a pause. */
  readonly stateOfHosts: AppStatus['state']
  /** Explains the state, and says what to do if it is a problem. */
  readonly reason: string
  readonly release: number | null
  readonly generation: number
  /** For a sleeping app, the time of its next work in milliseconds since the Unix epoch, if it has any. */
  readonly wakeAt: number | null
  /** For each runner that can start no host of the app, why not, and what to do. */
  readonly unfitRunners: readonly { readonly name: string; readonly message: string }[]
  /** A runner that has vanished with a host of the app, for a day or until another runner joins. */
  readonly lostRunner: Plan['lostRunner'] | null
  /** The release that was rolled back automatically, until the next deploy, or a new one that is crashing and was not. */
  readonly failedRelease: {
    readonly release: number
    readonly rolledBackTo: number | null
    /** The time of the failure, in milliseconds since the Unix epoch. */
    readonly at: number
    /** Says why it failed, and what to do. */
    readonly message: string
  } | null
  readonly hosts: readonly (PlannedHost & {
    /** The version of Holdfast that it runs, which is its runner's. */
    readonly libraryVersion: string
    readonly load: HostLoad | null
    /** Why some runner cannot pass connections to the host, and what to do, or null if all can. */
    readonly unreachable: string | null
  })[]
}
