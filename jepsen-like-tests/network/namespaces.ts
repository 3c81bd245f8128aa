import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readlink } from 'node:fs/promises'
import { promisify } from 'node:util'
import { type NodeAddresses, waitUntil } from '../cluster/processes.js'
import type { Scope } from '../runner/command.js'
import type { BlockedLink, Network, NetworkFaults, NetworkHost, NetworkOptions } from './types.js'

const run = promisify(execFile)

/** These addresses exist only in our own namespaces and are not visible outside. */
const SUBNET = '10.77.0'
const CLIENTS = `${SUBNET}.100`
/** Prefix for commands that must be killed when this process ends for any reason. */
const DIE_WITH_PARENT = ['setpriv', '--pdeathsig', 'KILL']
const PORTS = { client: 7400, peer: 7500, http: 7600 }

/** Why network namespaces for nodes are not available on this machine; null if they are. */
export async function whyNoNamespaces(): Promise<string | null> {
  if (process.platform !== 'linux') return 'network namespaces need Linux'
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  for (const [command, packageName] of [
    ['ip', 'iproute2'],
    ['nft', 'nftables'],
    ['nsenter', 'util-linux'],
  ] as const) {
    const missing = await run(command, ['--version']).then(
      () => false,
      (error: NodeJS.ErrnoException) => error.code === 'ENOENT',
    )
    if (missing) return `${command} is missing (package ${packageName})`
  }
  try {
    await run('unshare', ['--net', ...DIE_WITH_PARENT, 'nft', 'list', 'ruleset'])
    return null
  } catch (error) {
    return `network namespaces do not work here: ${(error as Error).message.trim()}`
  }
}

/**
 * Gives each node its own network namespace, connected by veth pairs with a bridge in the namespace of this process,
 * where the clients are. This process must have been started in its own namespace (`unshare --net`). So nothing outside
 * is affected, and everything disappears with this process and its nodes, however they end.
 */
export class NamespaceNetwork implements Network {
  readonly description = 'a network namespace for each node'
  readonly whyNoPartitions = null
  readonly whyNoPacketLoss = null
  readonly whyNoDelay = 'the namespace network cannot delay packets (no netem)'
  /**
   * One idle process per node keeps its namespace alive. It exits when its stdin closes, and thus with this process.
   */
  readonly #keepers: readonly ChildProcess[]

  private constructor(keepers: readonly ChildProcess[]) {
    this.#keepers = keepers
  }

  static async create({ scope, nodes }: NetworkOptions): Promise<NamespaceNetwork> {
    await run('ip', ['link', 'add', 'hub', 'type', 'bridge'])
    scope.defer('the bridge', () => run('ip', ['link', 'del', 'hub']))
    await run('ip', ['addr', 'add', `${CLIENTS}/24`, 'dev', 'hub'])
    await run('ip', ['link', 'set', 'hub', 'up'])
    const keepers: ChildProcess[] = []
    for (let number = 1; number <= nodes; number++) keepers.push(await createNamespace(scope, number))
    return new NamespaceNetwork(keepers)
  }

  addresses(number: number): NodeAddresses {
    const { client, peer, http } = PORTS
    return {
      listen: `${addressOf(number)}:${client}`,
      peerListen: `${addressOf(number)}:${peer}`,
      http: `${addressOf(number)}:${http}`,
      wrapper: [...DIE_WITH_PARENT, 'nsenter', `--net=/proc/${this.#keepers[number - 1]!.pid}/ns/net`],
    }
  }

  attach(): void {}

  /** Each host drops incoming packets that must not reach it. */
  async setFaults({ blocks, lossPercent }: NetworkFaults): Promise<void> {
    const hosts: NetworkHost[] = [...this.#keepers.map((_, index) => index + 1), 'clients']
    await Promise.all(
      hosts.map((host) =>
        this.#filter(host, [...dropRules(host, blocks), ...(host === 'clients' ? [] : lossRules(lossPercent))]),
      ),
    )
  }

  async #filter(host: NetworkHost, rules: readonly string[]): Promise<void> {
    const chain = ['chain input {', 'type filter hook input priority 0; policy accept', ...rules, '}']
    const table = ['table inet jepsen', 'delete table inet jepsen', 'table inet jepsen {', ...chain, '}', '']
    const [command, ...args] =
      host === 'clients' ? ['nft', '-f', '-'] : [...this.addresses(host).wrapper!, 'nft', '-f', '-']
    const nft = spawn(command!, args, { stdio: ['pipe', 'ignore', 'pipe'] })
    let errors = ''
    nft.stderr.setEncoding('utf8').on('data', (text: string) => {
      errors += text
    })
    nft.stdin.end(table.join('\n'))
    const [code] = (await once(nft, 'close')) as [number | null]
    if (code !== 0) throw new Error(`nft for ${host}: ${errors.trim()}`)
  }
}

function addressOf(host: NetworkHost): string {
  return host === 'clients' ? CLIENTS : `${SUBNET}.${host}`
}

function dropRules(host: NetworkHost, blocks: readonly BlockedLink[]): string[] {
  return blocks.filter(({ to }) => to === host).map(({ from }) => `ip saddr ${addressOf(from)} drop`)
}

function lossRules(percent: number): string[] {
  return percent === 0 ? [] : [`iifname != "lo" numgen random mod 1000 < ${Math.round(percent * 10)} drop`]
}

async function createNamespace(scope: Scope, number: number): Promise<ChildProcess> {
  const keeper = spawn('unshare', ['--net', 'cat'], { stdio: ['pipe', 'ignore', 'inherit'] })
  scope.defer(`namespace of node ${number}`, async () => {
    const exited = once(keeper, 'exit')
    keeper.stdin.end()
    await exited
  })
  const own = await readlink('/proc/self/ns/net')
  await waitUntil(`namespace of node ${number}`, 60_000, async () =>
    (await readlink(`/proc/${keeper.pid}/ns/net`)) === own ? null : true,
  )
  await run('ip', ['link', 'add', `node${number}`, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', String(keeper.pid)])
  // The other end disappears with its namespace, but not immediately.
  scope.defer(`link of node ${number}`, () => run('ip', ['link', 'del', `node${number}`]))
  await run('ip', ['link', 'set', `node${number}`, 'master', 'hub', 'up'])
  const inside = (...args: string[]): Promise<unknown> =>
    run('nsenter', [`--net=/proc/${keeper.pid}/ns/net`, 'ip', ...args])
  await inside('link', 'set', 'lo', 'up')
  await inside('addr', 'add', `${addressOf(number)}/24`, 'dev', 'eth0')
  await inside('link', 'set', 'eth0', 'up')
  return keeper
}
