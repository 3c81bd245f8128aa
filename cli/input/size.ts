const UNIT_BYTES: Readonly<Record<string, number>> = {
  B: 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  kB: 1e3,
  KB: 1e3,
  MB: 1e6,
  GB: 1e9,
}

/** Converts a size such as `64MiB`, or a plain number of bytes, to bytes. Returns NaN for any other text. */
export function parseSize(text: string): number {
  const [, amount, unit = 'B'] = /^(\d+(?:\.\d+)?)([a-zA-Z]+)?$/.exec(text) ?? []
  const bytes = Math.round(Number(amount) * (UNIT_BYTES[unit] ?? Number.NaN))
  return Number.isSafeInteger(bytes) ? bytes : Number.NaN
}

/** The inverse of `parseSize`, with the largest binary unit that is exact. */
export function sizeArgument(bytes: number): string {
  const unit = ['GiB', 'MiB', 'KiB'].find((each) => bytes > 0 && bytes % UNIT_BYTES[each]! === 0) ?? 'B'
  return `${bytes / UNIT_BYTES[unit]!}${unit}`
}

/** Formats bytes for people, rounded up to whole KiB or MiB. */
export function formatSize(bytes: number): string {
  if (bytes >= 10 * 2 ** 30) return `${Math.ceil(bytes / 2 ** 30)} GiB`
  return bytes < 10 * 2 ** 20 ? `${Math.ceil(bytes / 2 ** 10)} KiB` : `${Math.ceil(bytes / 2 ** 20)} MiB`
}
