// Machines that boot Debian under systemd-nspawn, each in its own network namespace, and the switch between them.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { basename, join } from 'node:path'
import { pipeline } from 'node:stream'
import { root } from '../../conventions/project.js'
import { canUsePidNamespace, PID_NAMESPACE_PREFIX } from '../../support/pid-namespace.js'
import { Terminal } from '../lifecycle/terminal.js'

/** Where the machines can read this checkout. */
export const CHECKOUT = '/mnt/checkout'
const ENV = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root' }

export const canBootMachines =
  canUsePidNamespace && spawnSync('which', ['systemd-nspawn', 'debootstrap', 'ip', 'nft']).status === 0

/**
 * Has its own namespaces for processes, mounts and the network, which end with this process. So no packet leaves the rack,
 * and no machine outlives it.
 */
export class Rack {
  /** A shell outside the machines, in the network namespace of the switch. */
  readonly terminal: Terminal
  /** A command prefix that runs a program there. */
  readonly login: readonly string[]
  readonly folder: string
  /** The commands and the journal of every machine stay in this folder until the next run. */
  readonly logs: string
  readonly cgroup: string
  readonly #keeper: ChildProcess
  readonly #machines: Machine[] = []

  private constructor(keeper: ChildProcess, { folder, logs }: Pick<Rack, 'folder' | 'logs'>) {
    const namespaces = `/proc/${keeper.pid}/ns`
    const files = { net: 'net', mount: 'mnt', cgroup: 'cgroup', pid: 'pid_for_children' }
    this.#keeper = keeper
    this.folder = folder
    this.logs = logs
    this.cgroup = `/sys/fs/cgroup/${basename(folder)}`
    this.login = ['nsenter', ...Object.entries(files).map(([kind, file]) => `--${kind}=${namespaces}/${file}`)]
    this.terminal = new Terminal({ cwd: '/', env: ENV, log: join(logs, 'rack.log'), login: this.login })
  }

  /** The machines keep their disks in `folder`. */
  static async create({ folder, logs }: Pick<Rack, 'folder' | 'logs'>): Promise<Rack> {
    rmSync(logs, { recursive: true, force: true })
    mkdirSync(logs)
    const command = [...PID_NAMESPACE_PREFIX, '--net', '--cgroup', 'bash', '-c', 'echo ready; cat; exit']
    const keeper = spawn('env', command, { stdio: ['pipe', 'pipe', 'inherit'] })
    await once(keeper.stdout, 'data')
    const rack = new Rack(keeper, { folder, logs })
    await rack.terminal.run(`
      mount -t tmpfs run /run
      umount --lazy /sys/fs/cgroup
      mount -t cgroup2 cgroup /sys/fs/cgroup
      mkdir ${rack.cgroup}
      ip link add switch up type bridge
      nft add table bridge switch
      nft add chain bridge switch faults '{ type filter hook forward priority 0; }'`)
    return rack
  }

  /** Boots a machine whose disk starts as a copy of the folder `image`. */
  async add({ name, address, image }: { name: string; address: string; image: string }): Promise<Machine> {
    const machine = new Machine(this, name, address)
    const { disk } = machine
    await this.terminal.run(`
      mkdir ${disk} ${disk}-changes ${disk}-work
      mount -t overlay -o lowerdir=${image},upperdir=${disk}-changes,workdir=${disk}-work disk ${disk}
      echo ${name} > ${disk}/etc/hostname
      ip netns add ${name}
      ip -n ${name} link set lo up
      ip link add ${name} up master switch type veth peer eth0 netns ${name}
      ip -n ${name} address add ${address}/24 dev eth0
      # Otherwise the switch would see bundles of up to 64 KiB instead of packets.
      ip -n ${name} link set eth0 up gso_max_segs 1`)
    this.#machines.push(machine)
    await machine.boot()
    return machine
  }

  /** Has the switch silently drop the packets that match any of these nftables expressions. */
  async drop(...matches: string[]): Promise<void> {
    const rules = matches.map((match) => `add rule bridge switch faults ${match} counter drop`)
    await this.terminal.run(`nft '${rules.join('; ')}'`)
  }

  async stopDropping(): Promise<void> {
    await this.terminal.run('nft list chain bridge switch faults; nft flush chain bridge switch faults')
  }

  async close(): Promise<void> {
    try {
      for (const machine of this.#machines) {
        await machine.cutPower()
        const journal = `journalctl --directory ${machine.disk}/var/log/journal --output short-iso-precise`
        await this.terminal.run(`${journal} > ${this.logs}/${machine.name}-journal.log`)
      }
      await this.terminal.run(`find ${this.cgroup} -depth -type d -delete`)
    } finally {
      this.#keeper.stdin!.end()
      await once(this.#keeper, 'exit')
    }
  }
}

export class Machine {
  readonly name: string
  readonly address: string
  /** The machine's root folder, as the rack's terminal sees it. */
  readonly disk: string
  /** A command prefix that runs a program on the machine, as root. */
  readonly login: readonly string[]
  readonly #rack: Rack
  readonly #terminal: Terminal
  /** A command that prints the process id of the machine's systemd, and fails while the machine is off. */
  readonly #findInit: string

  constructor(rack: Rack, name: string, address: string) {
    this.#rack = rack
    this.name = name
    this.address = address
    this.disk = join(rack.folder, name)
    this.#findInit = `pgrep --exact --parent $(cat /run/${name}.pid) systemd`
    const enter = `init=$(${this.#findInit}) && exec nsenter --all --target $init env --chdir=/root "$@"`
    this.login = [...rack.login, 'sh', '-c', enter, name]
    this.#terminal = new Terminal({ cwd: '/', env: ENV, log: join(rack.logs, `${name}.log`), login: this.login })
  }

  /** Runs a script as root, and returns its output. Exported variables last. */
  run(script: string): Promise<string> {
    return this.#terminal.run(script)
  }

  /** Runs nftables commands in the machine's network namespace. Their rules survive a reboot. */
  async nft(...commands: string[]): Promise<void> {
    await this.#rack.terminal.run(`ip netns exec ${this.name} nft '${commands.join('; ')}'`)
  }

  /** Makes a loopback address of the machine reachable under the same address here, as `ssh -L` would. */
  async forward(address: string): Promise<void> {
    const [host, port] = address.split(':')
    const relay = `exec 3<> /dev/tcp/${host}/${port}; cat <&0 >&3 & cat <&3`
    const server = createServer((socket) => {
      const child = spawn('env', [...this.login, 'bash', '-c', relay], { env: ENV, stdio: ['pipe', 'pipe', 'ignore'] })
      // An error closes the socket, which tells the client.
      pipeline(socket, child.stdin, () => {})
      pipeline(child.stdout, socket, () => {})
    })
    server.listen(Number(port), host).unref()
    await once(server, 'listening')
  }

  async boot(): Promise<void> {
    const { name, disk } = this
    await this.#rack.terminal.run(`
      (
        echo $BASHPID > $(mktemp --directory --tmpdir=${this.#rack.cgroup})/cgroup.procs
        exec systemd-nspawn --boot --directory=${disk} --network-namespace-path=/run/netns/${name} \\
          --bind-ro=${root}:${CHECKOUT} --register=no --keep-unit --link-journal=no --console=passive
      ) &>> ${this.#rack.logs}/rack.log &
      echo $! > /run/${name}.pid
      until ${this.#findInit}; do kill -0 $!; sleep 0.1; done`)
    await this.run('until systemctl is-active multi-user.target &> /dev/null; do sleep 0.5; done')
  }

  async shutDown(): Promise<void> {
    await this.#stop('RTMIN+4')
  }

  /** Kills all processes. The kernel then closes their connections, so drop the machine's packets first. */
  async cutPower(): Promise<void> {
    await this.#stop('KILL')
  }

  async #stop(signal: string): Promise<void> {
    await this.#rack.terminal.run(`
      if init=$(${this.#findInit}); then kill -s ${signal} $init; fi
      while [ -e /proc/$(cat /run/${this.name}.pid) ]; do sleep 0.1; done`)
  }
}
