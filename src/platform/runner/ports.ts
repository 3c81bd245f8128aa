import type { HostLoad } from '../../app/for-runners.js'
import type { Holdfast } from '../../client/types.js'
import type { Clock, Logger } from '../../common/base/ports.js'
import type { IndexedFile } from '../deploy/file-index.js'
import type { ChunkReader } from '../deploy/release-data.js'
import type { Env, ManifestRow, ReleaseRow, ReplayRequest, Unserved } from '../deploy/rows.js'

/** A release, and the environment in which to load it. */
export interface ReleaseSource extends ReleaseRow {
  readonly app: string
  readonly release: number
  readonly env: Env
  /** Downloads the bundle's code. The caller verifies it against `sha256`, and may cache it. */
  readCode(): Promise<Uint8Array>
  /** Prepares to download the chunks of its files, which the caller verifies too. */
  openChunks(): Promise<ChunkReader>
}

export interface HostLaunch extends ReleaseSource {
  /** Unique within the app. */
  readonly id: number
  readonly generation: number
  readonly memoryMb: number
  /** If set, the host runs only the tasks with these ids: no entities, workflows, consumers, schedules or HTTP. */
  readonly tasks: readonly string[] | null
  /** The host's `shutdownGracePeriod`. */
  readonly graceMs: number
  /** How long a stopping host waits for HTTP requests. The default is `graceMs`. */
  readonly requestGraceMs?: number
}

/** The callbacks of a host process. They are never called synchronously from `start`, `stop` or `kill`. */
export interface ProcessEvents {
  /** Called about once a second while the release is being downloaded, which fails by itself if it stalls. */
  onDownloading?(): void
  /** The app has opened. `httpAddress` is the `host:port` of its HTTP gateway, if it has one. */
  onReady(httpAddress: string | null, proxyKey?: string): void
  /** Called about once a second from then on, also while the host drains. */
  onLoad(load: HostLoad): void
  /** The process has ended, or could not be started. Called exactly once, and last. */
  onExit(reason: string, cause?: { readonly isCausedByInput: boolean }): void
}

export interface HostProcess {
  /** Asks the host to close its app and exit. Called at most once, and only after `onReady`. */
  stop(): void
  /** Ends the process immediately. `reason` is passed on to `onExit`. */
  kill(reason: string): void
}

/** What it takes to search a new release for its app's secrets. */
export interface CandidateCheck {
  /** Unlike the environment of the release, it includes the secrets that are withheld from a paused copy. */
  readonly env: Env
  readActiveFiles(): Promise<readonly IndexedFile[]>
}

export interface InspectOptions {
  /** If set, a release that contains a secret is refused before any of its code runs. */
  readonly candidate?: CandidateCheck
  readonly mayMigrate: boolean
  /** The open runs to replay, if the release has workflow functions. */
  readonly replays?: ReplayRequest | undefined
}

/** Runs user code: in child processes, or in the simulator. All processes end when their runner dies. */
export interface Processes {
  /**
   * Loads a release without opening its app, and with `mayMigrate` runs its `migrate` hook while `isWanted` holds.
   * Resolves with an `error` if the code throws or hangs. Rejects only if the release is not at fault, and is then
   * called again.
   */
  inspect(source: ReleaseSource, isWanted: () => boolean, options: InspectOptions): Promise<ManifestRow>
  start(launch: HostLaunch, events: ProcessEvents): HostProcess
}

/**
 * Sends a probe to the runner at `host:port`. It calls `onAccepted` if the runner answers, but never
 * synchronously. Returns a function that gives up.
 */
export type Probe = (address: string, onAccepted: () => void) => () => void

/** Everything that a runner needs from its environment. */
export interface RunnerPorts {
  readonly db: Holdfast
  readonly clock: Clock
  readonly logger: Logger
  readonly processes: Processes
  readonly probe: Probe
  /** Returns how many of the cores that hosts may use have lately been idle, or undefined if that is unknown. */
  idleCores?(): number | undefined
  /** Checks whether the files from which hosts start still have the runner's version. See `RunnerHeartbeat.isReplaced`. */
  isReplaced?(): boolean
  /** Lists the apps whose visitors the runner's HTTP ports have lately turned away. */
  unserved?(): readonly Unserved[]
}
