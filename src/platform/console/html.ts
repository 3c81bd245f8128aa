/** The templates of `hono/html`, restricted to synchronous content. */
import { html as honoHtml } from 'hono/html'
import type { HtmlEscaped } from 'hono/utils/html'

export { raw } from 'hono/html'

/** Trusted markup from `html` or `raw`, which `html` inserts without escaping. `toString` returns its text. */
export type Html = HtmlEscaped

export type Content = Html | string | number | false | null | undefined | readonly Content[]

/** A template tag that escapes every value except `Html`. Attribute values must be quoted in the template. */
export function html(parts: TemplateStringsArray, ...values: readonly Content[]): Html {
  return honoHtml(parts, ...values.map(withObjectsAsText)) as Html
}

/**
 * Hono trusts any object with the property `isEscaped`, and returns a promise if it also has `callbacks`. A stored row
 * can hold such an object where a page expects a string. Real markup is a `String` object, which no decoder creates.
 */
function withObjectsAsText(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withObjectsAsText)
  const isOtherObject = typeof value === 'object' && value !== null && !(value instanceof String)
  return isOtherObject ? String(value) : value
}
