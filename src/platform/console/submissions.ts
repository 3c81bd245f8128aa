/**
 * Applies each submitted form once. A form carries the time at which it was rendered. With its user, its target and its
 * fields, that identifies a submission, whether a double click, a reload or the Back button sends it again.
 */
import { hash, randomUUID } from 'node:crypto'
import { BoundedMap } from '../../common/base/bounded.js'
import type { Content } from './html.js'
import { note } from './layout.js'

export type Form = Readonly<Record<string, string>>

/** What a submission has done. `isFailure` brings the user's input back. */
export interface Outcome {
  readonly notice: Content
  readonly isFailure: boolean
}

const STAMP_FIELD = 'rendered'
/** The same form can have other values in these once Back has fetched its page again, because of its own effect or by chance. */
const VOLATILE_FIELDS = ['shown', 'startedAt', 'key']
const PROCESS_ID = randomUUID()
const SUBMISSIONS_MAX = 10_000
/** An outcome can hold a large reply. */
const OUTCOMES_MAX = 32

const REPEATED = 'This form was submitted before, so it was not applied again.'
const FORGOTTEN =
  'Nothing was done, because the console has restarted since it showed this form, or has forgotten it. ' +
  'Check that the action is still needed, and submit it again.'

/**
 * Adds the present time, by a monotonic clock, to each form of a document that posts. So no page can forget to. Users'
 * text is escaped, and cannot look like a form.
 */
export function withStampedForms(document: string): string {
  const stamp = `<input type="hidden" name="${STAMP_FIELD}" value="${PROCESS_ID}/${performance.now()}">`
  return document.replaceAll(/<form [^>]*method="post"[^>]*>/g, (tag) => tag + stamp)
}

export class Submissions {
  /** When each submission was applied, oldest first. */
  readonly #appliedAtMs = new Map<string, number>()
  readonly #outcomes = new BoundedMap<string, Promise<Outcome>>(OUTCOMES_MAX)
  /** A form that was rendered until then may have been applied, although it is not in `#appliedAtMs`. */
  #forgottenUntilMs = performance.now()

  /** Calls `apply` unless this submission is known. A script's request has no stamp, and is always applied. */
  async once(
    { user, url, form }: { user: string | null; url: URL; form: Form },
    apply: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const stamp = form[STAMP_FIELD]
    if (stamp === undefined) return apply()
    const fields = [...url.searchParams, ...Object.entries(form)].filter(([name]) => !VOLATILE_FIELDS.includes(name))
    const key = hash('sha256', JSON.stringify([user, url.pathname, fields]), 'base64')
    if (this.#appliedAtMs.has(key)) {
      const first = await this.#outcomes.get(key)
      return { notice: [first?.notice, note('warn', REPEATED)], isFailure: first?.isFailure ?? false }
    }
    const [processId, renderedAtMs] = stamp.split('/')
    const isRemembered = processId === PROCESS_ID && Number(renderedAtMs) > this.#forgottenUntilMs
    if (!isRemembered) return { notice: note('bad', FORGOTTEN), isFailure: true }
    this.#remember(key)
    return this.#outcomes.set(key, apply()).get(key)!
  }

  #remember(key: string): void {
    this.#appliedAtMs.set(key, performance.now())
    if (this.#appliedAtMs.size <= SUBMISSIONS_MAX) return
    const [oldest, appliedAtMs] = this.#appliedAtMs.entries().next().value!
    this.#appliedAtMs.delete(oldest)
    this.#forgottenUntilMs = appliedAtMs
  }
}
