/** In a deployed app, a file imported with `?raw` is compiled in as text. */
declare module '*?raw' {
  const text: string
  export default text
}
