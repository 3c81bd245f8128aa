import type { App } from '../../src/app/index.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import type { AnyQuery } from '../../src/common/base/index-keys.js'
import { describeKeyType, keyTypeOf } from '../../src/common/base/key-types.js'

interface BoundedIndex {
  readonly type: string
  readonly name: string
  readonly on: readonly string[]
}

/**
 * Refuses a start or end whose type no row has, such as "yesterday" for a date. Keys sort by type first, so it would select
 * all rows or none. The SDK accepts such a bound, because the compiler has checked it and a field may have several types.
 */
export async function expectComparableBounds(
  app: App,
  { type, name, on }: BoundedIndex,
  query: AnyQuery,
): Promise<void> {
  const index = app.index(type, name)
  for (const bound of ['start', 'end'] as const) {
    const values = query[bound] ?? []
    for (let at = query.prefix?.length ?? 0; at < values.length; at++) {
      const field = on[at] ?? ''
      const typeAtEdge = async (reverse: boolean) => {
        const { rows } = await index.scanPage({ prefix: values.slice(0, at) as never, reverse, limit: 1 })
        return keyTypeOf(rows[0]?.[field])
      }
      const stored = await typeAtEdge(false)
      if (stored === null || stored === keyTypeOf(values[at]) || stored !== (await typeAtEdge(true))) continue
      const hint = stored === 'number' ? '; write a date as {"$date":"2027-01-31T00:00:00Z"}' : ''
      throw invalidArgument(
        `the field ${field} in --${bound}`,
        values[at],
        `${describeKeyType(stored)}, as in its rows${hint}`,
      )
    }
  }
}
