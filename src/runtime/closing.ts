/** Uses what was opened, and closes it however that ends. */
export async function closing<Open extends { close(): Promise<void> }, T>(
  opened: Open,
  use: (opened: Open) => Promise<T>,
): Promise<T> {
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}
