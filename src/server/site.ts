import { invalidArgument } from '../common/base/arguments.js'
import type { Site } from '../store/replicas/store-options.js'
import { capacityBytesOf } from '../store/storage/data-directory.js'

const DOMAINS_MAX = 6

/** @throws HoldfastError INVALID_ARGUMENT */
export function checkDomains(domains: readonly string[]): void {
  const wrong = domains.find((domain) => !/^[\w-]{1,32}=[\w.:-]{1,100}$/.test(domain))
  if (wrong !== undefined) throw invalidArgument('a domain', wrong, 'name=value, such as zone=a')
  if (domains.length > DOMAINS_MAX) throw invalidArgument('domains', domains, `at most ${DOMAINS_MAX}`)
  const names = new Set(domains.map((domain) => domain.split('=')[0]))
  if (names.size < domains.length) throw invalidArgument('domains', domains, 'each name once')
  if (domains.slice(0, -1).some(isHost)) throw invalidArgument('domains', domains, 'the widest first, and the host last')
}

/** `host`: where other nodes reach this one. */
export async function siteOf(
  given: { dataDirectory: string; domains?: readonly string[] | undefined },
  host: string,
): Promise<Site> {
  const { dataDirectory, domains = [] } = given
  return {
    locality: domains.some(isHost) ? domains : [...domains, `host=${host}`],
    capacityBytes: await capacityBytesOf(dataDirectory),
  }
}

function isHost(domain: string): boolean {
  return domain.startsWith('host=')
}
