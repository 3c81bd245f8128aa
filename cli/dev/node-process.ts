import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, renameSync, statSync } from 'node:fs'
import { isChildMessage } from '../node/supervised.js'
import type { DevDirectory, DevNode } from './directory.js'

/**
 * Node.js settings that can only be given when a process starts: a larger young generation for less frequent garbage
 * collection, and more threads for disk access.
 */
const NODE_FLAGS = ['--max-semi-space-size=32']
const NODE_ENV = { UV_THREADPOOL_SIZE: '8' }
/** The default cache size assumes that a node has the machine to itself. */
const NODE_SETTINGS = { HOLDFAST_CACHE_SIZE: '128MiB' }
const LOG_BYTES_MAX = 16 * 1024 * 1024
const STOP_MS_MAX = 20_000

export interface NodeEvents {
  onReady(number: number): void
  /** `reason` describes how the process ended, for use in messages. */
  onEnd(number: number, reason: string): void
}

/** A node as a child process, in a process group of its own. It stops by itself when this process ends. */
export class NodeProcess {
  readonly node: DevNode
  readonly #directory: DevDirectory
  readonly #others: readonly DevNode[]
  readonly #events: NodeEvents
  #child: ChildProcess | null = null
  #failure: string | null = null
  ready = false

  constructor(node: DevNode, all: readonly DevNode[], directory: DevDirectory, events: NodeEvents) {
    this.node = node
    this.#others = all.filter((other) => other !== node)
    this.#directory = directory
    this.#events = events
  }

  get pid(): number | null {
    return this.#child?.pid ?? null
  }

  start(): void {
    const { number } = this.node
    const log = openLog(this.#directory.logFile(number))
    const child = spawn(process.execPath, [...NODE_FLAGS, mainScript(), ...this.#arguments()], {
      stdio: ['ignore', log, log, 'ipc'],
      detached: true,
      env: { ...withoutSettings(process.env), ...NODE_ENV, ...NODE_SETTINGS },
    })
    closeSync(log)
    this.#child = child
    this.#failure = null
    child.on('message', (message) => {
      if (!isChildMessage(message)) return
      if (message.kind === 'failed') {
        this.#failure = message.message
      } else {
        this.ready = true
        this.#events.onReady(number)
      }
    })
    child.once('error', (error) => this.#onExit(error.message))
    child.once('exit', (code, signal) =>
      this.#onExit(this.#failure ?? (signal === null ? `exit code ${code}` : signal)),
    )
  }

  /** Stops the node; kills it if that takes too long. */
  stop(): Promise<void> {
    const child = this.#child
    if (child === null) return Promise.resolve()
    return new Promise((resolve) => {
      const killTimer = setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX)
      child.once('exit', () => {
        clearTimeout(killTimer)
        resolve()
      })
      child.kill('SIGTERM')
      // A paused process handles SIGTERM only after it is resumed.
      child.kill('SIGCONT')
    })
  }

  #arguments(): string[] {
    const { number, port, peerPort, httpPort } = this.node
    const join = this.#others.map((other) => `127.0.0.1:${other.peerPort}`)
    return [
      'start',
      ...['--data-dir', this.#directory.dataFolder(number)],
      ...['--listen', `127.0.0.1:${port}`],
      ...['--peer-listen', `127.0.0.1:${peerPort}`],
      ...['--http', `127.0.0.1:${httpPort}`],
      ...(join.length === 0 ? [] : ['--join', join.join(',')]),
    ]
  }

  #onExit(reason: string): void {
    if (this.#child === null) return
    this.#child = null
    this.ready = false
    this.#events.onEnd(this.node.number, reason)
  }
}

/** The script of this process: a node runs `start` of the same program. */
function mainScript(): string {
  return process.argv[1]!
}

/** Nodes of `dev` are configured by flags only; settings for `start` in the environment must not affect them. */
function withoutSettings(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('HOLDFAST_')))
}

function openLog(path: string): number {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0
  if (size > LOG_BYTES_MAX) renameSync(path, `${path}.1`)
  return openSync(path, 'a', 0o600)
}
