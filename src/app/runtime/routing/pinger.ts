import type { HostLink } from './link.js'

/** With up to this many hosts, every link is pinged on every tick. */
const FULL_MESH_HOSTS_MAX = 8
/** Each host has two monitors, because one of them may fail with it. */
const MONITORED_HOSTS = 2

/** A monitor's report that a host has been silent for some ticks. */
export type SilenceReport = readonly [host: string, ticks: number]

/**
 * Chooses which connections to hosts (links) to ping on each tick of the ping timer, so that an app with many hosts
 * need not ping every pair every time (decision 0033).
 *
 * The hosts form a ring by name. Each is the *monitor* of the next two that are up: it pings them on every tick, and
 * reports their silence to all connected processes. Other idle links *rest*, which means that they are pinged only
 * rarely. After a report, all links are pinged, because the hosts that the silent one monitors may have failed with it,
 * and nobody would report those.
 *
 * A host that fails together with both its monitors is thus noticed up to 400 ms later. If only a resting link is
 * broken, its first request waits a second for the failure.
 */
export class Pinger {
  readonly #links: ReadonlyMap<string, HostLink>
  /** The other hosts in ring order, starting after this one. Empty unless this process is a host. */
  #ring: string[] = []
  #isFullMesh = true
  #mustPingAll = false

  constructor(links: ReadonlyMap<string, HostLink>) {
    this.#links = links
  }

  /** Call this after links have been added or removed. */
  onHostsChanged(self: string | null, liveHosts: number): void {
    const names = [...this.#links.keys()].sort()
    this.#isFullMesh = liveHosts <= FULL_MESH_HOSTS_MAX
    if (self !== null) this.#ring = [...names.filter((name) => name > self), ...names.filter((name) => name < self)]
  }

  /** Ticks every link, and returns the reports to send to all connected processes. */
  tick(): SilenceReport[] {
    const isUp = (name: string) => this.#links.get(name)?.state === 'up'
    const monitored = this.#isFullMesh ? [] : this.#ring.filter(isUp).slice(0, MONITORED_HOSTS)
    const mustPingAll = this.#isFullMesh || this.#mustPingAll
    const reports: SilenceReport[] = []
    for (const [name, link] of this.#links) {
      const isMonitored = monitored.includes(name)
      link.tick({ mayRest: !mustPingAll && !isMonitored })
      const ticks = link.silenceToReport
      if (isMonitored && ticks !== null) reports.push([name, ticks])
    }
    this.#mustPingAll = reports.length > 0
    return reports
  }

  onReport([host, ticks]: SilenceReport): void {
    this.#mustPingAll = true
    this.#links.get(host)?.onSilenceReported(ticks)
  }
}
