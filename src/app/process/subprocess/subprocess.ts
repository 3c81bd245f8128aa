import '../../../common/process/bundled-require.js'
import type { ChildProcess } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import pidusage from 'pidusage'
import { hostModuleUrl } from '../../../common/process/package.js'
import { LIMITED_HEAP_OPTIONS, spawnNodeGroup } from '../process-group.js'
import {
  decodeMessage,
  encodeMessage,
  type FromSubprocess,
  MESSAGES_FD,
  type ToSubprocess,
  unpackError,
} from './protocol.js'

const SAMPLE_INTERVAL_MS = 100
/**
 * How long to wait for the last output after an exit. A descendant that left the group may keep the pipes open for
 * ever.
 */
const OUTPUT_TIMEOUT_MS = 1_000
/** The options of Node.js that affect how modules load. Others, such as `--eval` or `--inspect`, must not be inherited. */
const LOADER_OPTION =
  /^(-r|-C|--(import|require|loader|conditions|preserve-symlinks|disable-warning|experimental-[\w-]+))(=|$)/

/** A message from the subprocess that does not answer a request. */
export type Notice = Extract<FromSubprocess, { kind: 'log' | 'progress' | 'chunk' }>

/** The host's side of one subprocess. The subprocess and its descendants end when the host does, however that happens. */
export class Subprocess {
  readonly exited: Promise<void>
  /** Its resident memory at the last sample. */
  usedMb = 0
  onNotice: (notice: Notice) => void = () => {}
  readonly #process: ChildProcess
  #pending: { resolve(value: Uint8Array | undefined): void; reject(error: Error): void } | null = null
  /** Why the process has ended, or is being killed. The first reason counts. */
  #death: Error | null = null

  constructor(memoryMb: number) {
    const main = fileURLToPath(hostModuleUrl('app/process/subprocess/main'))
    const child = spawnNodeGroup([...LIMITED_HEAP_OPTIONS, ...loaderOptions(), main], process.env, ['pipe'])
    this.#process = child
    const sampler = setInterval(() => void this.#checkMemory(memoryMb), SAMPLE_INTERVAL_MS)
    this.exited = new Promise<string>((resolve) => {
      child.on('error', (error) => resolve(`could not be started: ${error.message}`))
      child.once('exit', (code, signal) => {
        const finish = () => resolve(signal === null ? `exited with code ${code}` : `was killed by ${signal}`)
        setTimeout(finish, OUTPUT_TIMEOUT_MS).unref()
        child.once('close', finish)
      })
    }).then((reason) => {
      clearInterval(sampler)
      for (const stream of child.stdio ?? []) stream?.destroy()
      this.kill(reason)
      this.#pending?.reject(this.#death!)
    })
    if (child.pid !== undefined) this.#readOutput()
  }

  get isAlive(): boolean {
    return this.#death === null && this.#process.connected
  }

  /** Sends a request and waits for its answer. If the process dies, this rejects only once it is gone. */
  request(message: ToSubprocess): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject }
      if (this.isAlive) this.send(message)
      else void this.exited.then(() => reject(this.#death))
    })
  }

  send(message: ToSubprocess): void {
    // Sending fails only if the process is ending, which `exited` reports.
    if (this.isAlive) this.#process.send(encodeMessage(message), () => {})
  }

  kill(reason: string, options?: ErrorOptions): void {
    this.#death ??= Object.assign(new Error(`the task's process ${reason}`, options), {
      name: 'SubprocessError',
      stack: '',
    })
    if (this.#process.pid !== undefined) this.#process.kill('SIGKILL')
  }

  #readOutput(): void {
    for (const [name, level] of [
      ['stdout', 'info'],
      ['stderr', 'error'],
    ] as const) {
      const onText = (text: string) => this.onNotice({ kind: 'log', level, text: text.trimEnd(), fields: {} })
      this.#process[name]!.setEncoding('utf8').on('data', onText)
    }
    const onError = (cause: unknown) => this.kill('sent an incomplete message', { cause })
    createInterface(this.#process.stdio.at(MESSAGES_FD) as Readable)
      .on('error', onError)
      .on('line', (line) => {
        try {
          this.#onMessage(decodeMessage(line))
        } catch (error) {
          onError(error)
        }
      })
  }

  #onMessage(message: FromSubprocess): void {
    if (message.kind === 'log' || message.kind === 'progress' || message.kind === 'chunk') this.onNotice(message)
    else if (message.kind === 'returned') this.#pending?.resolve(message.value)
    else if (message.kind === 'threw') this.#pending?.reject(unpackError(message.error))
    else this.kill(`crashed: ${message.error.message}`, { cause: unpackError(message.error) })
  }

  /** Measures from outside, because a heap limit misses buffers, and a busy process cannot measure itself. */
  async #checkMemory(limitMb: number): Promise<void> {
    const usage = await pidusage(this.#process.pid!).catch(() => null)
    const usedMb = Math.ceil((usage?.memory ?? 0) / 2 ** 20)
    this.usedMb = usedMb
    if (usedMb > limitMb)
      this.kill(`used ${usedMb} MiB of memory, above its limit of ${limitMb} MiB; look for a leak, or raise memoryMb`)
  }
}

/** Returns this process's loader options. An argument without a dash is the value of the option before it. */
function loaderOptions(): string[] {
  return process.execArgv.filter((arg, at, all) => LOADER_OPTION.test(arg.startsWith('-') ? arg : (all[at - 1] ?? '')))
}
