/** The shape of a row of the table, and the kinds of cells. */
import type { App, CreateAppOptions } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import type { Code, Misbehaviour, Release } from './misbehaviours.js'

/** A place where user code runs. A missing cell is a compile error. */
export interface Place {
  readonly name: string
  /** Whether the place awaits its code. */
  readonly isAsync: boolean
  /** Set if the place cannot be simulated. Otherwise only blocking and unawaited rejections need a real process. */
  readonly needsProcess?: true
  /** Set if the code runs in a subprocess of a real host: the URL of the module that the subprocess imports. */
  readonly isolatedModule?: string
  /** Returns an app that runs `code` in this place. Without it, the row can have no `outcome` cells. */
  readonly define?: (code: Code) => Program
  readonly cells: Readonly<Record<Misbehaviour, Cell>>
}

export interface Program {
  readonly modules: readonly object[]
  readonly http?: Pick<CreateAppOptions, 'expose' | 'authenticate' | 'fetch'>
  /** An earlier version of the app, and how it stores what `run` needs for a user. */
  readonly earlier?: { readonly modules: readonly object[]; prepare(app: App, user: string): Promise<unknown> }
  /** Makes the code run for a user, and settles as that user's call does. */
  run(client: Client, user: string): Promise<unknown>
  /** Returns the tags that are stored for a user. */
  read(client: Client, user: string): Promise<readonly string[]>
}

export interface Client {
  readonly app: App
  readonly db: Holdfast
  fetch(path: string, init?: RequestInit): Promise<Response>
}

/** A cluster with one host, which runs the program of one place. */
export interface World extends Client {
  readonly program: Program
  /** Everything that the host has logged, across restarts. */
  readonly log: readonly string[]
  /** Repeats `check` until it passes, or rethrows its last error. */
  waitFor(check: () => void | Promise<void>): Promise<void>
  /** Kills the host, and starts the given release of the code. */
  restart(release: Release): Promise<void>
}

/** A runner that checks releases in real processes. */
export interface Runner {
  readonly db: Holdfast
  /** Deploys an app with this `migrate` hook. Returns `'accepted'`, or why the release is refused. */
  check(hook: string, options?: { readonly hasTimedOut?: true; readonly heartbeatMs?: number }): Promise<string>
  /** Starts and stops a host with this `onStop` hook. Returns its log, followed by the reason of its exit. */
  stop(hook: string, options?: { readonly heartbeatMs?: number }): Promise<string>
}

/** What `Program.read` finds: exactly the user's own tags, no tags, or an error with this code. A mere warning leaves it unchecked. */
export type Stored = 'own data' | 'nothing' | 'unchecked' | Uppercase<string>

export type Cell = { readonly text: string } & (
  | { readonly kind: 'outcome'; readonly sees: RegExp; readonly stored: Stored }
  | { readonly kind: 'deploy'; run(runner: Runner): Promise<void> }
  | { readonly kind: 'cannot occur' | 'undetectable' }
)

/**
 * The usual cell. The harness lets the code misbehave, and checks the outcome and that other users are unharmed.
 *
 * @param sees - Matches `ok` or `CODE: message` for the user's call, followed by the lines that the host has logged.
 */
export const outcome = (text: string, sees: RegExp, stored: Stored): Cell => ({ kind: 'outcome', text, sees, stored })

/** A cell that needs a runner instead of a host. */
export const deploy = (text: string, run: (runner: Runner) => Promise<void>): Cell => ({ kind: 'deploy', text, run })

export const cannotOccur = (reason: string): Cell => ({ kind: 'cannot occur', text: reason })

/** For a mistake that looks exactly like a correct program. Try everything else first. */
export const undetectable = (reason: string): Cell => ({ kind: 'undetectable', text: reason })

/** The messages of the mechanisms that all places share. */
export const SEES = {
  ok: /^ok/,
  nonError: /: null|: an object that cannot be converted to a string/,
  promise: /returned a promise/,
  strayRejection: /did not await a promise that was rejected: Error: stray/,
  sharedObject: /a shared object, such as a module-level constant, that has been changed/,
  pollution: /it tried to change Object\.prototype/,
  readOnlyState: /only reducers may change it/,
  unstorable: /cannot hold an object of class WeakMap/,
  tooLarge: /(would take|takes) \d+ bytes/,
  quarantined: /is quarantined/,
  killed: /blocked the event loop for \d+ ms, so its host was killed/,
}
