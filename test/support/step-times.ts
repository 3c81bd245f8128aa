/** Removes the start and the duration of each step from the output of `holdfast workflow describe`, as they always differ. */
export function withoutStepTimes(output: string): string {
  return output.replaceAll(/ {2}\d{4}-\S+Z {2}[\d.]+ (ms|s|min \d+ s) */g, '  ').replaceAll(/DURATION +/g, 'DURATION  ')
}
