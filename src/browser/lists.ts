import { clientError } from './errors.js'
import type { ClientPorts } from './ports.js'
import type { RequestFields } from './protocol.js'
import type { Requests } from './requests.js'
import { fromJson } from './values.js'
import { hasFailed, type SharedWatch, type Views } from './views.js'

/** The extent of a watch that shows all pages. The last page has no cursor to serve as that. */
const THROUGH_LAST_PAGE = 'end'

interface ListValue {
  readonly cursor: string | null
  readonly isFull?: true
}

interface ListsDeps {
  readonly requests: Requests
  readonly views: Views
  readonly clock: ClientPorts['clock']
  readonly timeoutMs: number
  query(fields: RequestFields): Promise<unknown>
}

/**
 * Makes watched lists grow and catch up. Both work by giving a watch a new *extent*, which says how far it reaches. The
 * client never joins pages itself, because they would come from different moments.
 */
export class Lists {
  readonly #deps: ListsDeps
  /** The calls of `loadMore` that are in progress. */
  readonly #growing = new Map<SharedWatch, Promise<void>>()

  constructor(deps: ListsDeps) {
    this.#deps = deps
  }

  async loadMore(fields: RequestFields): Promise<void> {
    const key = JSON.stringify(fields)
    const watch = this.#deps.views.all().find((each) => JSON.stringify(each.fields) === key)
    if (watch === undefined)
      throw clientError('FAILED_PRECONDITION', `the list ${fields.name} is not watched with these arguments`)
    const growth = this.#growing.get(watch) ?? this.#grow(watch).finally(() => this.#growing.delete(watch))
    this.#growing.set(watch, growth)
    return growth
  }

  async sync(type: string): Promise<void> {
    const watches = this.#deps.views.all().filter(({ fields }) => fields.op === 'watchList' && fields.type === type)
    await Promise.all(watches.map((watch) => this.#extend(watch)))
  }

  async #grow(watch: SharedWatch): Promise<void> {
    // An earlier call may have timed out. If its rows came after all, a page after the present end would cut them off.
    const isBehind = (watch.extent?.sequence ?? 0) > (watch.shownSequence ?? 0)
    if (isBehind || watch.state.value === undefined) await this.#extend(watch)
    if (hasFailed(watch)) throw watch.state.error
    const { cursor = null, isFull } = (watch.state.value ?? {}) as Partial<ListValue>
    if (isFull)
      throw clientError('TOO_LARGE', 'the watched list is at its largest size; query the pages after its cursor')
    if (cursor === null) return
    // Only the end of the next page is used. Its rows arrive through the watch, in one snapshot with the others.
    const page = (await this.#deps.query({
      ...watch.fields,
      op: 'queryList',
      body: fromJson(watch.fields.body),
      cursor,
    })) as ListValue
    await this.#extend(watch, page.cursor ?? THROUGH_LAST_PAGE)
  }

  /** Resolves once the watch shows rows that were read after this call, or has no value to wait for. */
  async #extend(watch: SharedWatch, through = watch.extent?.through): Promise<void> {
    const { requests, clock, timeoutMs } = this.#deps
    if (watch.stop === undefined) return
    const sequence = (watch.extent?.sequence ?? 0) + 1
    watch.extent = { through, sequence }
    requests.sendBody(watch.spec!, watch.extent)
    if (hasFailed(watch)) return
    await new Promise<void>((resolve, reject) => {
      const cancelTimeout = clock.setTimer(timeoutMs, () => {
        watch.waiters.delete(waiter)
        reject(clientError('DEADLINE_EXCEEDED', `the list ${watch.fields.name} was not updated in time`))
      })
      const waiter = (shown: number) => {
        if (shown < sequence) return
        watch.waiters.delete(waiter)
        cancelTimeout()
        resolve()
      }
      watch.waiters.add(waiter)
    })
  }
}
