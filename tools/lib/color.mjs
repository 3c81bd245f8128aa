/**
 * Sets NO_COLOR for this process and its children unless stdout is a terminal or FORCE_COLOR is set. Some tools,
 * including Vitest, would otherwise write colour codes into pipes and log files.
 */
export function disableColorInPipes() {
  if (!process.stdout.isTTY && process.env.FORCE_COLOR === undefined) process.env.NO_COLOR = '1'
}
