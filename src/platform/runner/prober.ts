import type { RunnerPorts } from './ports.js'

/** Time is counted in ticks, so that a pause of this process is not blamed on another machine. */
const TICK_MS = 250
/** A machine that has accepted no probe for two seconds is unreachable. */
const UNREACHABLE_TICKS = 8
/** A machine is probed twice a second. While it is in doubt, it is probed on every tick, in case packets were lost. */
const PROBE_INTERVAL_TICKS = 2

interface ProberDeps extends Pick<RunnerPorts, 'clock' | 'logger' | 'probe'> {
  /** Returns the addresses to probe, each with the name of its runner. A name is only unique within an app. */
  targets(): ReadonlyMap<string, string>
  /** Called when a runner has become reachable or unreachable. */
  onChange(): void
}

interface Machine {
  silentTicks: number
  /** Cancels the latest probes, oldest first. */
  readonly cancels: (() => void)[]
}

/**
 * Finds out whether this machine can connect to the hosts of other runners (decision 0061). Heartbeats cannot tell, because
 * they go through the store. A probe is answered by the runner, so a host that is merely busy stays reachable.
 */
export class Prober {
  readonly #deps: ProberDeps
  /** By address. */
  readonly #machines = new Map<string, Machine>()
  #cancelTimer: (() => void) | null = null

  constructor(deps: ProberDeps) {
    this.#deps = deps
  }

  get unreachable(): string[] {
    return [...this.#machines.keys()].filter((address) => !this.isReachable(address))
  }

  isReachable(address: string): boolean {
    return (this.#machines.get(address)?.silentTicks ?? 0) < UNREACHABLE_TICKS
  }

  /** Starts probing, which stops by itself when there are no targets. */
  wake(): void {
    if (this.#cancelTimer === null) this.#tick()
  }

  close(): void {
    this.#cancelTimer?.()
    for (const address of this.#machines.keys()) this.#forget(address)
  }

  #tick(): void {
    const targets = this.#deps.targets()
    this.#cancelTimer = targets.size === 0 ? null : this.#deps.clock.setTimer(TICK_MS, () => this.#tick())
    for (const address of this.#machines.keys()) if (!targets.has(address)) this.#forget(address)
    for (const [address, runner] of targets) this.#tickMachine(address, runner)
  }

  #tickMachine(address: string, runner: string): void {
    const machine = this.#machines.getOrInsert(address, { silentTicks: 0, cancels: [] })
    machine.silentTicks++
    const { silentTicks, cancels } = machine
    const isInDoubt = silentTicks > PROBE_INTERVAL_TICKS && silentTicks < UNREACHABLE_TICKS
    if (isInDoubt || silentTicks % PROBE_INTERVAL_TICKS === 0)
      cancels.push(this.#deps.probe(address, () => this.#onAccepted(runner, machine)))
    // Giving up replaces the probes' connection. Doing that sooner would hide that the visitors' connections are dead too.
    while (cancels.length > UNREACHABLE_TICKS) cancels.shift()!()
    if (silentTicks !== UNREACHABLE_TICKS) return
    const advice = 'check that its machine is up, and that no firewall blocks its --host-ports'
    this.#deps.logger.log('warn', `the runner ${runner} cannot be reached at ${address}; ${advice}`)
    this.#deps.onChange()
  }

  #onAccepted(runner: string, machine: Machine): void {
    const wasReachable = machine.silentTicks < UNREACHABLE_TICKS
    machine.silentTicks = 0
    if (wasReachable) return
    this.#deps.logger.log('info', `the runner ${runner} can be reached again`)
    this.#deps.onChange()
  }

  #forget(address: string): void {
    for (const cancel of this.#machines.get(address)!.cancels) cancel()
    this.#machines.delete(address)
  }
}
