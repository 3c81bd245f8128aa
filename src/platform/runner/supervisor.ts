import { messageOf, retryTransient } from '../../app/for-runners.js'
import { noSuchRelease } from '../deploy/release-history.js'
import { type AppSpec, isActive, isRunning, type PlannedHost, type ProcessReport, reservedMb } from '../deploy/rows.js'
import type { AppState } from './app-state.js'
import { GRACE_MS_MAX } from './demand.js'
import type { HostLaunch, HostProcess, RunnerPorts } from './ports.js'
import type { RunnerOptions } from './types.js'

const START_TIMEOUT_MS = 30_000
/** How long a host may take to exit once its tasks and requests have had their grace period. */
const EXIT_TIMEOUT_MS = 30_000
const EXIT_REASON_LENGTH_MAX = 1_000

/**
 * Makes a runner's processes match the plans. It starts each planned host once, and leaves restarts to the scaler. It
 * acts only on plans that it has read, so a runner that is cut off from the store keeps its hosts.
 */
export class Supervisor {
  /** Set to refuse new hosts. */
  isDraining = false
  /** Counts the hosts of each app that have ended without being told to, whatever the cause. */
  readonly crashes = new Map<string, number>()
  readonly #ports: RunnerPorts
  readonly #options: RunnerOptions
  readonly #onChange: (state: AppState) => void
  readonly #hosts = new Set<SupervisedHost>()

  /** `onChange` is called when a host has become ready, has drained or has ended. */
  constructor(ports: RunnerPorts, options: RunnerOptions, onChange: (state: AppState) => void) {
    this.#ports = ports
    this.#options = options
    this.#onChange = onChange
  }

  get reports(): ProcessReport[] {
    return [...this.#hosts].map((host) => host.currentReport())
  }

  reconcile(state: AppState): void {
    const { app, spec, plan } = state
    if (spec === null || spec.generation < plan.generation) return
    if (!this.crashes.has(app)) this.crashes.set(app, 0)
    const planned = plan.hosts.filter(({ runner }) => runner === this.#options.name)
    const known = [...this.#hosts].filter(({ report }) => report.app === app)
    for (const host of known) {
      const wanted = planned.find(({ id }) => id === host.report.id)
      if (wanted === undefined || !isActive(wanted)) host.stop()
      // An exit is reported until the scaler has taken the host out of the plan.
      if (wanted === undefined && !isRunning(host.report)) this.#hosts.delete(host)
    }
    for (const host of planned) if (!known.some(({ report }) => report.id === host.id)) this.#add(state, spec, host)
  }

  /** Stops the hosts of the selected apps, whatever their plans say. */
  stop(isSelected: (app: string) => boolean): void {
    for (const host of this.#hosts) if (isSelected(host.report.app)) host.stop()
  }

  killAll(reason: string): void {
    for (const host of this.#hosts) host.kill(reason)
  }

  #add(state: AppState, spec: AppSpec, planned: PlannedHost): void {
    // The scalers of two apps may have given away the same memory.
    const hasMemory = reservedMb(this.reports) + planned.memoryMb <= this.#options.memoryMb
    const host = new SupervisedHost(this.#ports, state.app, planned, {
      onChange: () => this.#onChange(state),
      onCrash: () => this.crashes.set(state.app, (this.crashes.get(state.app) ?? 0) + 1),
    })
    this.#hosts.add(host)
    // Any runner can write the plan, so only the spec says which code may run.
    const mayRun = planned.generation === spec.generation && !spec.rolledBack.includes(planned.release)
    if (hasMemory && !this.isDraining && isActive(planned) && mayRun)
      void host.start(() => this.#prepare(state, spec, planned))
    else host.stop()
  }

  async #prepare(state: AppState, spec: AppSpec, planned: PlannedHost): Promise<HostLaunch> {
    const { id, generation, release, memoryMb, tasks } = planned
    const [{ source }, manifests] = await Promise.all([state.source(spec, release), state.manifests(spec)])
    const manifest = manifests.get(release)
    if (manifest === undefined) throw noSuchRelease(state.app, release)
    const longestTaskMs = Math.max(0, ...manifest.tasks.map(({ timeoutMs }) => timeoutMs))
    const requestGraceMs = this.#options.maxGraceMs ?? GRACE_MS_MAX
    const graceMs = Math.min(longestTaskMs, requestGraceMs)
    return { ...source, id, generation, memoryMb, tasks, graceMs, requestGraceMs }
  }
}

interface HostEvents {
  onChange(): void
  onCrash(): void
}

/** The life of one host process, with timeouts for starting and stopping. */
class SupervisedHost {
  report: ProcessReport
  readonly #ports: RunnerPorts
  readonly #events: HostEvents
  #process: HostProcess | null = null
  #graceMs = 0
  #lastLoadMs: number | null = null
  #isStopping = false
  #cancelTimeout = () => {}

  constructor(ports: RunnerPorts, app: string, { id, memoryMb }: PlannedHost, events: HostEvents) {
    this.report = { app, id, memoryMb, phase: 'starting', httpAddress: null, load: null, exitReason: null }
    this.#ports = ports
    this.#events = events
  }

  currentReport(): ProcessReport {
    if (this.#lastLoadMs === null) return this.report
    return { ...this.report, silentMs: Math.floor(this.#ports.clock.monotonicMs() - this.#lastLoadMs) }
  }

  async start(prepare: () => Promise<HostLaunch>): Promise<void> {
    try {
      const launch = await retryTransient(this.#ports, () => !this.#isStopping, prepare)
      if (!this.#isStopping) this.#spawn(launch)
    } catch (error) {
      this.#onExit(messageOf(error))
    }
  }

  /** A host that is starting may have accepted tasks already, so it is not killed, but stopped once it is ready. */
  stop(): void {
    if (this.#isStopping || !isRunning(this.report)) return
    this.#isStopping = true
    if (this.#process === null) this.#update({ phase: 'refused' })
    else if (this.report.phase === 'ready') this.#requestExit()
  }

  kill(reason: string): void {
    if (isRunning(this.report)) this.#process?.kill(reason)
  }

  #spawn(launch: HostLaunch): void {
    this.#ports.logger.log('info', `starting host ${launch.id} of ${launch.app} with release ${launch.release}`)
    this.#graceMs = launch.requestGraceMs ?? launch.graceMs
    this.#killAfter(START_TIMEOUT_MS, 'start')
    this.#process = this.#ports.processes.start(launch, {
      onDownloading: () => this.#killAfter(START_TIMEOUT_MS, 'start'),
      onReady: (httpAddress, proxyKey) => {
        this.#cancelTimeout()
        this.#update({ phase: 'ready', httpAddress, ...(proxyKey && { proxyKey }) })
        if (this.#isStopping) this.#requestExit()
      },
      onLoad: (load) => {
        this.#lastLoadMs = this.#ports.clock.monotonicMs()
        if (load.isDraining && !this.report.load?.isDraining) this.#update({ load })
        else this.report = { ...this.report, load }
      },
      onExit: (reason, cause) => this.#onExit(reason, cause),
    })
  }

  #requestExit(): void {
    this.#killAfter(this.#graceMs + EXIT_TIMEOUT_MS, 'stop')
    this.#process!.stop()
  }

  #killAfter(ms: number, verb: string): void {
    this.#cancelTimeout()
    this.#cancelTimeout = this.#ports.clock.setTimer(ms, () => this.kill(`it did not ${verb} within ${ms / 1_000} s`))
  }

  #onExit(reason: string, cause?: Pick<ProcessReport, 'isCausedByInput'>): void {
    const { app, id } = this.report
    this.#cancelTimeout()
    this.#ports.logger.log(this.#isStopping ? 'info' : 'warn', `host ${id} of ${app} has ended: ${reason}`)
    if (!this.#isStopping) this.#events.onCrash()
    const exitReason = reason.slice(0, EXIT_REASON_LENGTH_MAX).toWellFormed()
    this.#update({ phase: 'exited', load: null, exitReason, ...cause })
  }

  #update(change: Partial<ProcessReport>): void {
    this.report = { ...this.report, ...change }
    // The listener reconciles, which must not happen in the middle of another reconciliation.
    void Promise.resolve().then(this.#events.onChange)
  }
}
