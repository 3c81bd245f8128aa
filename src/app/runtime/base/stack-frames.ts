/** Tells the frames of an app's own code from the others in a V8 stack trace. */

const FRAME = /^\s+at /
/** The end of a frame, as in `/shop/cart.ts:12:5)`. */
const POSITION = /:(\d+):\d+\)?$/

export function isFrame(line: string): boolean {
  return FRAME.test(line)
}

/** Whether a line is a frame of Node.js, of the engine, or of a file under one of `libraryPaths`. */
export function isLibraryFrame(line: string, libraryPaths: readonly string[]): boolean {
  return isFrame(line) && ['node:', '(<anonymous>)', ...libraryPaths].some((place) => line.includes(place))
}

/**
 * Returns the name of the file, and the line, of the innermost frame in the app's own code. If there is none, a frame in
 * one of its packages has to do.
 */
export function appFrameOf(
  lines: readonly string[],
  libraryPaths: readonly string[],
): { file: string; line: number } | undefined {
  const frames = lines.filter((line) => isFrame(line) && POSITION.test(line) && !isLibraryFrame(line, libraryPaths))
  const frame = frames.find((each) => !each.includes('node_modules')) ?? frames[0]
  if (frame === undefined) return undefined
  const position = POSITION.exec(frame)!
  const file = frame.slice(0, position.index).replace(FRAME, '').split(/[/\\]/).at(-1)!
  return { file, line: Number(position[1]) }
}
