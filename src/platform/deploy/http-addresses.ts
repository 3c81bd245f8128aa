/** Says where the runners of an app serve its HTTP, or how to make them. Pure. */
import { isLoopback } from '../../common/process/addresses.js'
import type { Manifest } from './manifest.js'
import type { RunnerInfo } from './status.js'

const FIRST_HTTP_PORT = 7800

export interface HttpAddresses {
  /** The URLs of the app's ports. */
  readonly urls: readonly string[]
  /** Says what to do if no runner has a port for the app. It is null if the release is known to need none. */
  readonly problem: string | null
}

export function httpAddressesOf(
  app: string,
  runners: readonly RunnerInfo[],
  { hasHttp }: Pick<Manifest, 'hasHttp'>,
): HttpAddresses {
  const withPort = runners.filter(({ httpApps }) => httpApps?.includes(app))
  // A runner that is shutting down closes its port at once, unless no other runner has one.
  const staying = withPort.filter(({ isDraining }) => !isDraining)
  const serving = staying.length > 0 ? staying : withPort
  const urls = serving.flatMap((runner) => urlOf(app, runner) ?? [])
  const lacksPort = serving.length === 0 && hasHttp !== false
  const problem = lacksPort ? explainMissingPort(app, runners, { hasHttp }) : null
  return { urls: distinct(urls), problem }
}

function urlOf(app: string, { httpUrls = [] }: RunnerInfo): string | undefined {
  return httpUrls.find(([name]) => name === app)?.[1]
}

/** A runner that was killed and started again has two registrations for a few seconds. */
function distinct(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort()
}

function explainMissingPort(
  app: string,
  runners: readonly RunnerInfo[],
  { hasHttp }: { hasHttp: boolean | undefined },
): string {
  const purpose = hasHttp === undefined ? 'If the app has routes or pages' : 'To serve it'
  return `no runner serves the HTTP of ${app}. ${purpose}, ${adviceOnPort(app, runners)}`
}

function adviceOnPort(app: string, runners: readonly RunnerInfo[]): string {
  const flag = `--http ${app}=${unusedPort(runners)}`
  // A second runner beside that of `holdfast dev` would get some of its hosts, without the key to their secrets.
  if (runners.some(({ isDevelopment }) => isDevelopment))
    return `add \`${flag}\` to \`holdfast dev\`, as in \`npm start -- ${flag}\`, and restart it without --reset`
  if (runners.length === 0) return `start a runner with \`${flag}\``
  const restart = `add \`${flag}\` to its runners, each with a port that is free, and restart them one at a time`
  const isOutsideLoopback = runners.some(({ address }) => address !== undefined && !isLoopback(address))
  return isOutsideLoopback ? `${restart}. Outside loopback, they need --certs for that` : restart
}

/** Returns a port that these runners are not known to use for another app. */
function unusedPort(runners: readonly RunnerInfo[]): number {
  const urls = runners.flatMap(({ httpUrls = [] }) => httpUrls.map(([, url]) => url))
  const used = new Set(urls.map((url) => Number(url.split(':').at(-1))))
  let port = FIRST_HTTP_PORT
  while (used.has(port)) port++
  return port
}
