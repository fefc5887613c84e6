module holdfast.internal/go

go 1.19
