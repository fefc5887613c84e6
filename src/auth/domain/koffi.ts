import type Koffi from "koffi";

/** A pointer that a library fills in. */
export type Out = [unknown];

export async function loadKoffi(): Promise<typeof Koffi> {
  try {
    return (await import("koffi")).default;
  } catch (cause) {
    throw new Error("the package koffi is missing: install Holdfast with its optional dependencies", {
      cause,
    });
  }
}
