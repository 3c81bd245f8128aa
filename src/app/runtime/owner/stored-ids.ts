import { compareIds, keys, parseLogKey } from '../../model/entity/rows.js'
import { BloomFilter } from './bloom-filter.js'
import type { ShardServices } from './services.js'

/** A filter is rebuilt once it has doubled since its scan, and has at least this many ids, because some may be gone. */
const REBUILD_IDS_MIN = 65_536

/**
 * Knows which ids have no rows in a shard, so that the first call of a new entity or run needs no load. That load would
 * find nothing, but its scan costs about half as much CPU as a whole short run.
 *
 * The ids that do have rows are collected in a Bloom filter, by a slow scan of the shard's keys. Invariant: such an id is
 * in the owner's memory, in the filter, or beyond the part of the shard that has been scanned. It holds because the scan
 * starts after this host has claimed the shard, only entities in memory write rows, and each of them is added to the
 * filter when it is evicted.
 *
 * There is one exception. If a call hangs the previous owner, that host's watchdog may write a quarantine row for the
 * entity after the scan has passed. But that call is older than this claim, and such calls always load their entity.
 *
 * The scan advances by one page after several loads that found nothing. Its cost is thus proportional to what those
 * loads have wasted, and a shard that gets no new ids is never scanned.
 */
export class StoredIds {
  readonly #shard: ShardServices
  #filter: BloomFilter | null = null
  /** The last id that the scan has reached, or null before its first page. */
  #scannedUpTo: string | null = null
  /** The size of the filter when the scan reached the end of the shard. Null until then. */
  #sizeAfterScan: number | null = null
  /** How many more loads must find nothing before the next page is scanned. Infinity during a read, and after the scan. */
  #emptyLoadsUntilPage: number

  constructor(shard: ShardServices) {
    this.#shard = shard
    this.#emptyLoadsUntilPage = shard.host.ports.limits.emptyLoadsPerIdScan
  }

  /** Returns true only if the entity, which must not be in memory, certainly has no rows. */
  isAbsent(id: string): boolean {
    if (this.#filter === null || this.#filter.mayHave(id)) return false
    return this.#sizeAfterScan !== null || (this.#scannedUpTo !== null && compareIds(id, this.#scannedUpTo) < 0)
  }

  onEvicted(id: string): void {
    this.#add(id)
    if (this.#sizeAfterScan === null || this.#filter!.size < Math.max(REBUILD_IDS_MIN, 2 * this.#sizeAfterScan)) return
    // The filter cannot forget deleted ids, so start again with an empty one.
    this.close()
    this.#emptyLoadsUntilPage = this.#shard.host.ports.limits.emptyLoadsPerIdScan
  }

  onEmptyLoad(): void {
    this.#emptyLoadsUntilPage--
    if (this.#emptyLoadsUntilPage > 0) return
    this.#emptyLoadsUntilPage = Number.POSITIVE_INFINITY
    this.#filter ??= new BloomFilter()
    this.#shard.read(() => this.#readPage(), { done: (ids) => this.#onPage(ids), failed: () => this.close() })
  }

  /** Frees the filter. From then on, every entity is loaded. */
  close(): void {
    this.#shard.host.load.idFilterBytes -= this.#filter?.bytes ?? 0
    this.#filter = null
    this.#scannedUpTo = null
    this.#sizeAfterScan = null
    this.#emptyLoadsUntilPage = Number.POSITIVE_INFINITY
  }

  /** Returns the id of each row. The page starts after the last id, and so skips the rest of a long log. */
  async #readPage(): Promise<string[]> {
    const { key: shard, host } = this.#shard
    const start = keys.entity({ shard, id: this.#scannedUpTo === null ? '' : `${this.#scannedUpTo}\0` })
    // The shard's other rows have a nested tuple in place of an id, which sorts after every string.
    const end = [...keys.shardRecord(shard), []]
    const rows = host.ports.db.scan({ start, end, limit: host.ports.limits.idScanRows, keysOnly: true })
    return Array.fromAsync(rows, ({ key }) => parseLogKey(key).id)
  }

  #onPage(idOfEachRow: readonly string[]): void {
    const { limits } = this.#shard.host.ports
    const ids = new Set(idOfEachRow)
    for (const id of ids) this.#add(id)
    if (this.#filter === null) return
    limits.onHit('emptyLoadsPerIdScan')
    if (idOfEachRow.length < limits.idScanRows) {
      this.#sizeAfterScan = this.#filter.size
      return
    }
    limits.onHit('idScanRows')
    this.#scannedUpTo = idOfEachRow.at(-1)!
    // If the logs are long, a page has few ids and saves little. Then more loads must be wasted before the next one.
    this.#emptyLoadsUntilPage = Math.max(limits.emptyLoadsPerIdScan, limits.idScanRows / ids.size)
  }

  #add(id: string): void {
    const filter = this.#filter
    if (filter === null) return
    const { load, ports } = this.#shard.host
    const bytesBefore = filter.bytes
    filter.add(id)
    if (filter.bytes === bytesBefore) return
    load.idFilterBytes += filter.bytes - bytesBefore
    if (ports.limits.exceeds('idFilterBytesMax', load.idFilterBytes)) this.close()
  }
}
