import type { Context } from '../../cli/context.js'
import { runCli } from '../../cli/program.js'
import type { ConnectOptions, Holdfast, InitOptions, InitResult } from '../../src/client/index.js'
import { MemoryCluster } from './memory-cluster.js'

export interface CommandResult {
  readonly exit: number
  readonly out: string
  readonly err: string
  /** Standard output parsed as JSON, one value per line. */
  readonly json: readonly unknown[]
}

const FIRST = { node: 1, clientAddress: '127.0.0.1:7400', peerAddress: '127.0.0.1:7500' }

/** Runs command lines in this process, by default against a `MemoryCluster`. */
export class CliHarness {
  readonly cluster = new MemoryCluster()
  readonly connected: ConnectOptions[] = []
  readonly inits: { readonly addresses: readonly string[]; readonly options: InitOptions }[] = []
  env: Record<string, string> = {}
  inputIsTty = false
  /** The result of `init`. */
  initResult: InitResult = { cluster: 'c0ffee', nodes: [FIRST, { ...FIRST, node: 2 }], created: true }
  readonly #connect: Context['connect']

  /** Pass `connect` to use a real cluster instead. */
  constructor(connect: Context['connect'] = async () => this.cluster as unknown as Holdfast) {
    this.#connect = connect
  }

  async run(argv: readonly string[], input: string | readonly Uint8Array[] = ''): Promise<CommandResult> {
    let out = ''
    let err = ''
    const context: Context = {
      terminal: {
        write: async (output) => {
          out += typeof output === 'string' ? output : Buffer.from(output).toString('latin1')
        },
        note: (text) => {
          err += text
        },
        outputIsTty: false,
        stderrIsTty: false,
        env: this.env,
        input: chunksOf(input),
        inputIsTty: this.inputIsTty,
      },
      connect: async (options) => {
        this.connected.push(options)
        return this.#connect(options)
      },
      initCluster: async (addresses, options) => {
        this.inits.push({ addresses, options })
        return this.initResult
      },
      exitCode: 0,
    }
    const exit = await runCli(argv, context)
    return {
      exit,
      out,
      err,
      get json() {
        return out
          .split('\n')
          .filter((line) => line !== '')
          .map((line) => JSON.parse(line) as unknown)
      },
    }
  }
}

async function* chunksOf(input: string | readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  if (typeof input === 'string') yield Buffer.from(input)
  else yield* input
}
