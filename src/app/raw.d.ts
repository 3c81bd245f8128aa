// The pattern starts with a dot, because declaring '*?raw' again would conflict with Vite's types.
declare module '.*?raw' {
  /** The text of the file, which `holdfast deploy` compiles into the app. */
  const text: string

  export { text as default }
}
